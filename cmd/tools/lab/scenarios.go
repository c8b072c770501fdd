package lab

import (
	"embed"
	"io/fs"
	"path"
	"strings"
)

//go:embed scenarios/*.yaml
var shipped embed.FS

// Shipped are the names of the scenarios that come with the program, in order.
func Shipped() []string {
	files, _ := fs.Glob(shipped, "scenarios/*.yaml") // the pattern is valid
	for i, file := range files {
		files[i] = strings.TrimSuffix(path.Base(file), ".yaml")
	}
	return files
}

// ShippedText returns the text of a built-in scenario. It reports false if there is none with that name.
func ShippedText(name string) ([]byte, bool) {
	text, err := shipped.ReadFile("scenarios/" + name + ".yaml")
	return text, err == nil
}
