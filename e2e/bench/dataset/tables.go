package dataset

import "strconv"

// reading is one measurement of a sensor. All sensors report once in each round, and their values drift.
func (w *writer) reading(n int) {
	const devices, interval = 2000, 30 // ms
	round, r := n/devices, &w.fixed
	order := w.table.at(eventSources).at(round)
	device := w.table.at(deviceSources).at((n*1237 + order.below(devices)) % devices)
	drift := func(span, step int) int { // a triangle wave, with noise
		phase := (device.below(2*span) + round*step/4) % (2 * span)
		return max(phase-span, span-phase) + r.below(2*step)
	}
	ms := r.instant(n, interval)
	at := timestamp(ms)
	w.keys("DEVICE#"+device.uuid(), at, "SITE#"+device.name(300), at)
	w.number("temperature", 1000+drift(2000, 20), 2)
	w.number("humidity", 300+drift(400, 5), 1)
	w.number("pressure", 100_900+r.below(800), 2)
	w.number("batteryMv", 3000+device.below(600)+r.below(20), 0)
	w.number("rssi", -50-r.below(40), 0)
	w.number("sequence", device.below(100_000)+round, 0)
	w.text("firmware", device.oneOf("3.1.2", "3.1.0", "2.9.4"))
	if r.below(12) == 0 {
		w.status("WARN")
	} else {
		w.status("OK")
	}
	w.expiry(ms)
}

// session consists mostly of random tokens.
func (w *writer) session(n int) {
	const jwtHeader = "eyJ0eXAiOiJKV1QiLCJhbGciOiJSUzI1NiJ9."
	r := &w.fixed
	created := r.instant(n, 1000)
	w.keys("SESSION#"+r.chars(base64URL, 43), "SESSION", "USER#"+r.uuid(), timestamp(created))
	w.text("accessToken", jwtHeader+r.chars(base64URL, 120)+"."+r.chars(base64URL, 342))
	w.text("refreshToken", r.chars(base64URL, 64))
	w.text("csrfToken", w.changing.chars(hex, 32))
	system := r.oneOf("Windows NT 10.0; Win64; x64", "Linux; Android 10; K", "Macintosh; Intel Mac OS X 10_15_7", "X11; Linux x86_64")
	w.text("userAgent", "Mozilla/5.0 ("+system+") AppleWebKit/537.36 (KHTML, like Gecko) Chrome/"+strconv.Itoa(145-r.zipf(20))+".0.0.0 Safari/537.36")
	w.text("clientIp", r.ipAddress())
	w.list("scopes", func() {
		w.text("", "openid")
		w.text("", "profile")
		w.text("", r.oneOf("cart:read", "cart:write", "support"))
	})
	w.expiry(created)
	w.metadata("Session", created)
}

func (w *writer) noiseItem(int) {
	w.keys(w.fixed.chars(base64URL, 16), "0", w.fixed.chars(base64URL, 16), "0")
	w.randomBytes("data", &w.changing, 1000)
}
