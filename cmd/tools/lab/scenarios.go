package lab

import (
	"embed"
	"io/fs"
	"path"
	"strings"
)

//go:embed scenarios/*.yaml
var builtin embed.FS

// Builtin are the names of the scenarios that come with the program, in order.
func Builtin() []string {
	files, _ := fs.Glob(builtin, "scenarios/*.yaml") // the pattern is valid
	for i, file := range files {
		files[i] = strings.TrimSuffix(path.Base(file), ".yaml")
	}
	return files
}

// BuiltinText returns the text of a built-in scenario. It reports false if there is none with that name.
func BuiltinText(name string) ([]byte, bool) {
	text, err := builtin.ReadFile("scenarios/" + name + ".yaml")
	return text, err == nil
}
