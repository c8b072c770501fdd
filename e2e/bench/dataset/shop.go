package dataset

import (
	"slices"
	"strconv"
	"strings"
)

// The shop's items come from a cycle of events. Each creates a product, a user, a review, or an order with its lines.
const (
	cycleProducts, cycleUsers, cycleReviews, cycleOrders = 5, 20, 15, 60

	cycleEvents   = cycleProducts + cycleUsers + cycleReviews + cycleOrders
	eventInterval = 30_000 // ms
	maxOrderLines = 8
)

// slot is one item of the cycle.
type slot struct {
	// event is the position in time. kind is the position among the products, users, reviews and orders, in that order.
	event, kind int
	// line counts the lines of an order. The order itself comes last.
	line, lines int
}

var cycle = func() (slots []slot) {
	for event := range cycleEvents {
		s := slot{event: event, kind: event * 37 % cycleEvents}
		if order := s.kind - (cycleEvents - cycleOrders); order >= 0 {
			s.lines = 1 + rank((float64(order)+0.5)/cycleOrders, maxOrderLines)
		}
		for ; s.line <= s.lines; s.line++ {
			slots = append(slots, s)
		}
	}
	return slices.Clip(slots)
}()

// Sources below the table's, for what several items share. Items have the numbers from 0.
const productSources, userSources, eventSources, deviceSources = -1, -2, -3, -4

type product struct {
	sku, title string
	cents      int
}

func (w *writer) product(n int) product {
	r := w.table.at(productSources).at(n)
	return product{"SKU-" + r.chars(base32, 8), strings.TrimSuffix(r.prose(20), "."), 100*r.zipf(400) + 99}
}

type user struct {
	id      string
	details source
}

func (w *writer) user(n int) user {
	r := w.table.at(userSources).at(n)
	return user{r.uuid(), r}
}

func (u user) name() string { return u.details.name(1500) + " " + u.details.name(25_000) }

func (w *writer) address(name string, u user) {
	r := u.details.at(0)
	w.object(name, func() {
		w.text("line1", strconv.Itoa(1+r.zipf(9000))+" "+r.name(20_000)+" "+r.oneOf("Street", "Avenue", "Road", "Drive", "Court"))
		w.text("city", r.name(3000))
		w.text("postalCode", r.chars(decimal, 5))
		w.text("country", r.oneOf("US", "GB", "DE", "CA", "FR", "AU", "ES", "JP"))
	})
}

func (w *writer) shopItem(n int) {
	past, s := n/len(cycle), cycle[n%len(cycle)]
	event := past*cycleEvents + s.event
	r := w.table.at(eventSources).at(event)
	created := r.instant(event, eventInterval)
	products, buyer := (past+1)*cycleProducts, r.below((past+1)*cycleUsers)
	switch {
	case s.kind < cycleProducts:
		w.productItem(w.product(past*cycleProducts+s.kind), created)
	case s.kind < cycleProducts+cycleUsers:
		w.userItem(w.user(past*cycleUsers+s.kind-cycleProducts), created)
	case s.lines == 0:
		w.reviewItem(w.user(buyer), w.product(r.zipf(products)), created)
	case s.line < s.lines:
		id, line := r.ulid(created), r.at(s.line)
		p := w.product(line.zipf(products))
		w.keys("ORDER#"+id, "ITEM#00"+strconv.Itoa(s.line), "PRODUCT#"+p.sku, "ORDER#"+timestamp(created))
		w.text("orderId", id)
		w.orderLine(p)
		w.text("currency", "USD")
		w.status("PENDING")
		w.metadata("OrderItem", created)
	default:
		id, u := r.ulid(created), w.user(buyer)
		w.keys("ORDER#"+id, "ORDER", "USER#"+u.id, "ORDER#"+timestamp(created))
		w.order(id, u, s.lines, created)
	}
}

func (w *writer) productItem(p product, created int64) {
	r := &w.fixed
	w.keys("PRODUCT#"+p.sku, "DETAILS", "CATEGORY#"+r.name(200), p.sku)
	w.text("title", p.title)
	w.text("brand", r.name(900))
	w.text("description", r.prose(400+r.below(2800)))
	w.list("images", func() {
		for range 1 + r.below(5) {
			w.text("", "https://static.example.com/catalog/large/"+r.chars(hex, 32)+".jpg")
		}
	})
	w.number("price", p.cents, 2)
	w.number("stock", w.changing.zipf(2000), 0)
	w.status("ACTIVE")
	w.metadata("Product", created)
}

func (w *writer) userItem(u user, created int64) {
	r, name := &w.fixed, u.name()
	email := strings.ToLower(strings.Replace(name, " ", ".", 1)) + r.chars(decimal, r.below(4)) +
		r.oneOf("@example.com", "@example.org", "@mail.test", "@example.net", "@web.test")
	w.keys("USER#"+u.id, "PROFILE", "EMAIL#"+email, "USER")
	w.text("userId", u.id)
	w.text("email", email)
	w.text("fullName", name)
	w.text("phone", "+1"+r.chars(decimal, 10))
	w.text("passwordHash", "$2b$10$"+r.chars(base64URL, 53))
	w.address("address", u)
	w.object("preferences", func() {
		w.text("locale", r.oneOf("en-US", "en-GB", "de-DE", "es-ES"))
		w.flag("newsletter", r.below(2) == 1)
		w.text("theme", r.oneOf("system", "light", "dark"))
	})
	w.status("ACTIVE")
	w.metadata("User", created)
}

func (w *writer) reviewItem(u user, p product, created int64) {
	r := &w.fixed
	w.keys("PRODUCT#"+p.sku, "REVIEW#"+r.ulid(created), "USER#"+u.id, "REVIEW#"+timestamp(created))
	w.text("author", u.name())
	w.number("rating", 5-r.zipf(5), 0)
	w.text("body", r.prose(60+r.zipf(2500)))
	w.flag("verifiedPurchase", r.below(2) == 1)
	w.status("PENDING")
	w.metadata("Review", created)
}

func (w *writer) orderLine(p product) {
	w.text("sku", p.sku)
	w.text("title", p.title)
	w.number("quantity", 1+w.fixed.zipf(4), 0)
	w.number("unitPrice", p.cents, 2)
	w.text("warehouse", w.fixed.oneOf("ORD-2", "ATL-1", "LAX-3", "AMS-1", "MAN-2"))
}

func (w *writer) order(id string, u user, lines int, created int64) {
	r := &w.fixed
	cents := lines * (1 + r.zipf(4)) * (100*r.zipf(400) + 99)
	w.text("orderId", id)
	w.text("userId", u.id)
	w.text("recipient", u.name())
	w.address("shippingAddress", u)
	w.number("subtotal", cents, 2)
	w.number("tax", cents*7/100, 2)
	w.text("currency", "USD")
	w.object("payment", func() {
		w.text("method", r.oneOf("CARD", "WALLET", "TRANSFER"))
		w.text("intentId", "pi_"+r.chars(base64URL[:62], 24))
		w.text("last4", r.chars(decimal, 4))
	})
	w.text("channel", r.oneOf("WEB", "ANDROID", "IOS"))
	w.text("clientIp", r.ipAddress())
	w.text("idempotencyKey", r.uuid())
	w.status("PENDING")
	w.metadata("Order", created)
}

// wholeOrder has lines as far as they fit, and a note that fills it to OrderBytes.
func (w *writer) wholeOrder(n int) {
	const users, products, lineRoom = 1_000_000, 100_000, 220
	r := &w.fixed
	created := r.instant(n, 1000)
	w.number("orderNumber", n, 0)
	w.order(r.ulid(created), w.user(r.below(users)), 2, created)
	w.list("lines", func() {
		for first := true; first || w.Size < OrderBytes-lineRoom; first = false {
			p := w.product(r.zipf(products))
			p.title = p.title[:min(len(p.title), 80)]
			w.object("", func() { w.orderLine(p) })
		}
	})
	rest := OrderBytes - w.Size - len("note")
	w.text("note", w.changing.prose(rest)[:rest])
}
