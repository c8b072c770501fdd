package main

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"time"
)

// object is a JSON object whose unknown fields are kept.
type object = map[string]any

// completeSBOM copies a CycloneDX document of cyclonedx-gomod, and adds the console's JavaScript
// libraries, which Go's build information lacks. versions lists them as NAME@VERSION.
func completeSBOM(w io.Writer, r io.Reader, versions string, date time.Time) error {
	var bom object
	if err := json.NewDecoder(r).Decode(&bom); err != nil {
		return fmt.Errorf("read the SBOM: %w", err)
	}
	metadata, _ := bom["metadata"].(object)
	program, _ := metadata["component"].(object)
	var direct object
	for _, d := range list(bom["dependencies"]) {
		if d, ok := d.(object); ok && d["ref"] == program["bom-ref"] {
			direct = d
		}
	}
	if direct == nil {
		return fmt.Errorf("the SBOM does not list the dependencies of its main component %q", program["bom-ref"])
	}

	for _, library := range strings.Fields(versions) {
		at := strings.LastIndex(library, "@")
		if at <= 0 {
			return fmt.Errorf("library %q is not NAME@VERSION", library)
		}
		name, version := library[:at], library[at+1:]
		purl := "pkg:npm/" + strings.ReplaceAll(name, "@", "%40") + "@" + version
		bom["components"] = append(list(bom["components"]),
			object{"bom-ref": purl, "type": "library", "name": name, "version": version, "scope": "required", "purl": purl})
		bom["dependencies"] = append(list(bom["dependencies"]), object{"ref": purl})
		direct["dependsOn"] = append(list(direct["dependsOn"]), purl)
	}

	metadata["timestamp"] = date.Format(time.RFC3339)
	// The checksums of the generator's own executable differ from one build machine to the next.
	for _, tool := range list(metadata["tools"]) {
		if tool, ok := tool.(object); ok {
			delete(tool, "hashes")
		}
	}
	encoder := json.NewEncoder(w)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", "  ")
	return encoder.Encode(bom)
}

func list(value any) []any {
	elements, _ := value.([]any)
	return elements
}
