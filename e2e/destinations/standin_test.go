package destinations

import (
	"errors"
	"fmt"
	"io"
	"net"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/roundtabledb/roundtable/e2e/must"
)

const (
	standInBucket = "lake"
	standInRole   = "arn:aws:iam::123456789012:role/copy"
)

// verdict is what the stand-in does with a statement.
type verdict int

const (
	pass verdict = iota
	// cutAfter runs the statement, and drops the connection instead of replying.
	cutAfter
)

// standIn is a proxy that gives PostgreSQL the part of Redshift's SQL that an integration uses.
type standIn struct {
	*database
	bucket *memoryBucket
	// plainURL has no staging parameters.
	plainURL, stagingURL string

	mu         sync.Mutex
	statements []string
	// types has the declared type of each column of the tables that were created.
	types map[string]map[string]string
	hook  func(sql string) verdict
}

func startStandIn(t *testing.T) *standIn {
	t.Helper()
	s := &standIn{database: startDatabase(t), bucket: startBucket(t), types: map[string]map[string]string{}}
	s.expect(`CREATE DOMAIN super AS jsonb;
		CREATE FUNCTION from_hex(text) RETURNS bytea LANGUAGE sql AS $$SELECT decode($1, 'hex')$$;
		CREATE FUNCTION json_parse(text) RETURNS jsonb LANGUAGE sql AS $$SELECT $1::jsonb$$;
		CREATE FUNCTION json_parse(bytea) RETURNS jsonb LANGUAGE sql AS $$SELECT convert_from($1, 'UTF8')::jsonb$$;
		CREATE FUNCTION json_serialize_to_varbyte(jsonb) RETURNS bytea LANGUAGE sql AS $$SELECT convert_to($1::text, 'UTF8')$$`, "")
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must.Succeed(t, err)
	s.plainURL = fmt.Sprintf("redshift://roundtable@%s/postgres?sslmode=disable", listener.Addr())
	s.stagingURL = fmt.Sprintf("%s&staging=s3://%s/staged&iam_role=%s&staging_region=us-east-1&staging_endpoint=%s", s.plainURL, standInBucket, standInRole, s.bucket.url)
	var wg sync.WaitGroup
	t.Cleanup(func() {
		listener.Close()
		wg.Wait()
	})
	wg.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			wg.Go(func() { s.serve(client) })
		}
	})
	return s
}

// intercept sets a function that sees each statement before it runs.
func (s *standIn) intercept(hook func(sql string) verdict) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hook = hook
}

// sent returns the statements so far that start with a prefix.
func (s *standIn) sent(prefix string) (all []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, sql := range s.statements {
		if strings.HasPrefix(sql, prefix) {
			all = append(all, sql)
		}
	}
	return all
}

func (s *standIn) serve(client net.Conn) {
	defer client.Close()
	server, err := net.Dial("tcp", s.Address())
	if err != nil {
		return
	}
	var replies sync.WaitGroup
	defer replies.Wait()
	// PostgreSQL runs what it has received, and then closes the connection.
	defer func() { _ = server.(*net.TCPConn).CloseWrite() }()
	replies.Go(func() {
		_, _ = io.Copy(client, server)
		client.Close()
		_, _ = io.Copy(io.Discard, server)
		server.Close()
	})
	in := pgproto3.NewBackend(client, client)
	message, err := in.ReceiveStartupMessage()
	copied := 0
	for i := 0; err == nil; i++ {
		var sql *string
		switch m := message.(type) {
		case *pgproto3.CancelRequest:
			return // it could undo a COMMIT whose reply was cut
		case *pgproto3.Query:
			sql = &m.String
		case *pgproto3.Parse:
			sql = &m.Query
		}
		if sql != nil {
			if s.judge(*sql) == cutAfter {
				client.Close()
			}
			if *sql, err = s.translate(*sql, &copied); err != nil {
				*sql = "DO $fail$ BEGIN RAISE '%', " + literal(err.Error()) + "; END $fail$"
			}
		}
		data, _ := message.Encode(nil)
		if _, err = server.Write(data); err == nil {
			_ = in.SetAuthType([]uint32{pgproto3.AuthTypeSASL, pgproto3.AuthTypeSASLContinue}[min(i, 1)])
			message, err = in.Receive()
		}
	}
}

func (s *standIn) judge(sql string) verdict {
	s.mu.Lock()
	s.statements = append(s.statements, sql)
	hook := s.hook
	s.mu.Unlock()
	if hook == nil {
		return pass
	}
	return hook(sql)
}

var (
	createTable  = regexp.MustCompile(`^CREATE (?:TEMPORARY )?TABLE (\S+) `)
	columnType   = regexp.MustCompile(`("\w+") ([A-Z]+(?:\([\d,]+\))?)`)
	distKey      = regexp.MustCompile(` DISTKEY \([^)]*\)`)
	hexParameter = regexp.MustCompile(`FROM_HEX\([^']`)
)

// translate returns the statement for PostgreSQL. copied is the session's count of its last COPY.
func (s *standIn) translate(sql string, copied *int) (_ string, err error) {
	switch table := createTable.FindStringSubmatch(sql); {
	case table != nil:
		types := map[string]string{}
		for _, column := range columnType.FindAllStringSubmatch(sql, -1) {
			types[column[1]] = column[2]
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		s.types[table[1]] = types
		return strings.ReplaceAll(distKey.ReplaceAllString(sql, ""), "VARBYTE(2048)", "bytea"), nil
	case hexParameter.MatchString(sql):
		return "", errors.New("the argument of FROM_HEX must be a literal")
	case strings.HasPrefix(sql, "COPY "):
		sql, *copied, err = s.translateCopy(sql)
	case sql == "SELECT pg_last_copy_count()":
		sql = fmt.Sprint("SELECT ", *copied)
	}
	return sql, err
}

func literal(text string) string { return "'" + strings.ReplaceAll(text, "'", "''") + "'" }
