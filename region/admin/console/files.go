package console

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"embed"
	"fmt"
	"net/http"
	"path"
	"sync"
	"time"
)

// "all:" includes the vendored modules whose names begin with an underscore.
//
//go:embed all:static
var static embed.FS

// contentTypes does not depend on the machine's MIME table. Other files are served as text.
var contentTypes = map[string]string{
	".html": "text/html; charset=utf-8",
	".js":   "text/javascript; charset=utf-8",
	".mjs":  "text/javascript; charset=utf-8",
	".css":  "text/css; charset=utf-8",
	".json": "application/json",
	".svg":  "image/svg+xml",
	".png":  "image/png",
}

type file struct {
	body []byte
	etag string
}

// files maps the name of each embedded file that has been requested to its *file.
var files sync.Map

func loadFile(name string) (*file, error) {
	if f, ok := files.Load(name); ok {
		return f.(*file), nil
	}
	// Directories and paths that are not clean are errors.
	body, err := static.ReadFile("static/" + name)
	if err != nil {
		return nil, err
	}
	sum := sha256.Sum256(body)
	f := &file{body: body, etag: fmt.Sprintf(`"%x"`, sum[:16])}
	files.Store(name, f)
	return f, nil
}

// serveFile sends an ETag. Browsers revalidate it on every load, so one reload after an upgrade
// replaces all files.
func serveFile(w http.ResponseWriter, r *http.Request, name string) {
	name = cmp.Or(name, "index.html")
	f, err := loadFile(name)
	if err != nil {
		http.NotFound(w, r)
		return
	}
	w.Header().Set("Content-Type", cmp.Or(contentTypes[path.Ext(name)], "text/plain; charset=utf-8"))
	w.Header().Set("ETag", f.etag)
	http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(f.body))
}
