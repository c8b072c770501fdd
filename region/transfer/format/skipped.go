package format

import (
	"fmt"
	"strings"
)

const maxListedLines = 10

// lineList counts lines, and keeps the numbers of the first ones.
type lineList struct {
	first []string
	count int64
}

func (l *lineList) add(line int64) {
	if l.count++; l.count <= maxListedLines {
		l.first = append(l.first, fmt.Sprint(line))
	}
}

func (l lineList) String() string {
	switch numbers := strings.Join(l.first, ", "); {
	case l.count == 1:
		return "line " + numbers
	case l.count <= maxListedLines:
		return "lines " + numbers
	default:
		return fmt.Sprintf("lines %s and %d more", numbers, l.count-maxListedLines)
	}
}

// Skipped describes the lines so far that had text, but yielded neither an item nor an error. It
// returns "" if there are none, and never quotes the file.
func (r *Reader) Skipped() string {
	p, ok := r.parser.(*csvParser)
	if !ok {
		return ""
	}
	var parts []string
	if p.titles.count > 0 {
		parts = append(parts, fmt.Sprintf("skipped %s above the header", p.titles))
	}
	if p.headers.count > 0 {
		parts = append(parts, fmt.Sprintf("skipped the repeated header on %s", p.headers))
	}
	return strings.Join(parts, "; ")
}
