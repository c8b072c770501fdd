package format

import (
	"bytes"
	"encoding/json"
)

// This file finds the next record after a malformed one. An error counts as one item only if the text
// that it skips holds no other record. Otherwise it ends the file, so that no caller takes it for complete.

const (
	recordMember = `(?:Item|Record|ConditionExpression|ExpressionAttribute(?:Names|Values))`
	// startBytes is enough text to recognize the start of a record.
	startBytes = 128
	// holeBytes is the shortest run of NUL bytes that counts as a hole.
	holeBytes = 16

	hole        = "found a run of NUL bytes: the file is damaged, and may have lost any number of records"
	listOfItems = "found a list of objects in place of an item: write one record per line"
	joined      = "a malformed record cannot be told apart from those that follow it: write one record per line, without commas between them"

	typeName = `(?:[SNB]S?|[LM]|NULL|BOOL)`
)

var (
	jsonRecordStart = lazyRegexp(`^\{\s*"` + recordMember + `"\s*:`)
	ionRecordStart  = lazyRegexp(`^(?:\$ion_1_0\b|\{\s*["']?` + recordMember + `["']?\s*:)`)
	// A record that is cut off lacks its end, so the next one shows only as a second start or item.
	jsonItem = lazyRegexp(`\{\s*"(?:Item|ConditionExpression|ExpressionAttribute(?:Names|Values))"\s*:`)
	ionItem  = lazyRegexp(`(?:^|[{,])\s*["']?Item["']?\s*:`)
	jsonList = lazyRegexp(`^\[\s*\{`)
	// ionStructValue matches what follows the name of a field whose value is a struct.
	ionStructValue = lazyRegexp(`^\s*:\s*\{`)
	// jsonListMember needs no decoding, so it also works on text that is too long for that.
	jsonListMember = lazyRegexp(`^\{\s*"\w+"\s*:\s*\[\s*\{`)
	jsonNeighbors  = lazyRegexp(`\}\s*,\s*\{`)
	// jsonTypedItem matches the start of an item with the name of its first attribute, or of a map in a list with the name M.
	jsonTypedItem = lazyRegexp(`(?:^|[\[, ]|"Item"\s*:)\s*\{\s*"((?:[^"\\]|\\.)*)"\s*:\s*\{\s*"` + typeName + `"\s*:`)
	jsonTypeName  = lazyRegexp(`^` + typeName + `$`)
	// A boundary is the end of one record and the start of another. No valid item in JSON contains one.
	jsonBoundary = lazyRegexp(`\}[\s,]*\{\s*"(?:PutRequest|` + recordMember + `)"\s*:`)
	ionBoundary  = lazyRegexp(`\}[\s,]*(?:\$ion_1_0\s*)?\{\s*["']?` + recordMember + `["']?\s*:`)
)

// atNextRecord reports whether a line begins a record, although the previous one is incomplete and ends with last.
func (p *jsonParser) atNextRecord(last byte) bool {
	if p.at(`{"Item"`) {
		return true
	}
	// After a colon, it may be a map with an attribute of such a name.
	return last != ':' && p.at("{") && jsonRecordStart().Match(p.ahead(startBytes))
}

// alone returns the result of reading p.text, or ends the file if that is invalid and has several records.
func (p *jsonParser) alone(rec record, err error) (record, error) {
	switch {
	case !IsSkippable(err):
	case hasHole(p.text):
		err = fileError(p.start, hole)
	case jsonBoundary().Match(p.text), len(jsonItem().FindAllIndex(p.text, 2)) == 2 && !json.Valid(p.text):
		err = fileError(p.start, joined)
	case len(p.text) > maxToken && !jsonRecordStart().Match(p.text):
		err = fileError(p.start, "found over 1 MiB of text that is no record: expected DynamoDB JSON such as %s", jsonExample)
	case jsonList().Match(p.text), jsonListMember().Match(p.text), hasListOfObjects(p.text):
		err = fileError(p.start, listOfItems)
	case hasSeveralItems(p.text):
		err = fileError(p.start, joined)
	}
	return rec, err
}

// aloneInResponse is alone for an item of a Scan response.
func (p *jsonParser) aloneInResponse(rec record, err error) (record, error) {
	switch {
	case !IsSkippable(err):
	case hasHole(p.text):
		err = fileError(p.start, hole)
	case jsonNeighbors().Match(p.text) && !json.Valid(p.text):
		err = fileError(p.start, "a malformed item cannot be told apart from those that follow it in the Scan response")
	}
	return rec, err
}

// hasSeveralItems recognizes items at any depth, as in a response of BatchGetItem.
func hasSeveralItems(text []byte) bool {
	items := 0
	// In valid JSON, all that is inside Item belongs to one item, even a list of maps that lack their type M.
	var rec struct{ Item json.RawMessage }
	if json.Unmarshal(text, &rec) == nil && bytes.HasPrefix(rec.Item, []byte("{")) {
		items, text = 1, bytes.Replace(text, rec.Item, []byte("{}"), 1)
	}
	for items < 2 {
		at := jsonTypedItem().FindSubmatchIndex(text)
		if at == nil {
			return false
		}
		// After a colon and a space, it is the value of a member other than "Item".
		isValue := text[at[0]] == ' ' && bytes.HasSuffix(bytes.TrimSpace(text[:at[0]]), []byte(":"))
		if !isValue && !jsonTypeName().Match(text[at[2]:at[3]]) {
			items++
		}
		text = text[at[1]-1:]
	}
	return true
}

// hasHole recognizes a block of zeros, as a crash can leave in a file.
func hasHole(text []byte) bool { return bytes.Contains(text, make([]byte, holeBytes)) }

// acceptNUL consumes a NUL byte in a string or a comment. A hole there ends the file, because the text
// around it may be the valid halves of two records.
func (p *ionParser) acceptNUL() bool {
	if p.peek() == 0 && hasHole(p.ahead(holeBytes)) {
		p.abort(fileError(p.line(), hole))
	}
	return p.accept("\x00")
}

// hasListOfObjects recognizes other formats, which keep all their items in one member.
func hasListOfObjects(text []byte) bool {
	var members map[string]json.RawMessage
	if len(text) > maxToken || json.Unmarshal(text, &members) != nil {
		return false
	}
	for _, value := range members {
		if jsonList().Match(value) {
			return true
		}
	}
	return false
}

func (p *ionParser) atStruct() bool {
	p.space()
	return p.at("{") && !p.at("{{")
}

// hidesRecords reports whether the invalid record that was just read may have swallowed others.
func (p *ionParser) hidesRecords() bool {
	return p.strays >= 2 || p.swallowed
}

// inLaterRecord reports whether the last token begins another item, on a later line than its record.
// A value "Item" or a scalar attribute of that name does not.
func (p *ionParser) inLaterRecord() bool {
	return p.items >= 2 && string(p.text) == "Item" && p.line() > p.start && ionStructValue().Match(p.ahead(startBytes))
}

// resume turns the scanner's syntax error into that of one item, if the record has a line of its own.
// Otherwise the scanner stays stopped.
func (p *ionParser) resume() error {
	syntax := p.reopen()
	if syntax == nil {
		return p.err
	}
	if !p.skipToNextRecord() {
		p.stop(syntax)
		return p.err
	}
	return &Error{Line: p.start, Message: syntax.Message, Found: syntax.Found, Skippable: true}
}

// skipToNextRecord reports whether the record that began at p.start ends with that line.
func (p *ionParser) skipToNextRecord() bool {
	atRecord := func() bool { return ionRecordStart().Match(p.ahead(startBytes)) }
	if line := p.line(); line != p.start {
		// A missing bracket is noticed at the first token of the next line.
		return line == p.start+1 && lineBreaks[p.last] && p.items < 2 && atRecord()
	}
	if atRecord() {
		return false
	}
	// The last token is included, because a string without its closing quote may have run into another record.
	rest := p.take(p.text, restOfLine)
	// The next line could be part of a long string or a comment.
	multiline := bytes.Contains(rest, []byte(longQuote)) || bytes.Contains(rest, []byte("/*"))
	several := ionBoundary().Match(rest) || p.items+len(ionItem().FindAllIndex(rest, 2)) >= 2
	if multiline || several || hasHole(rest) || len(rest) > maxToken || !p.lineBreak() {
		return false
	}
	p.skip(lineBreaks)
	return p.peek() == eof || atRecord()
}
