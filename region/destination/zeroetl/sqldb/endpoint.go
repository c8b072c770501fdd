package sqldb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/roundtabledb/roundtable/region/destination"
)

const connectTimeout = 10 * time.Second

// urlParameters excludes those that hold a secret or name another host.
var urlParameters = []string{"sslmode", "sslrootcert", "sslcert", "sslkey", "passfile"}

// Endpoint is a database that the operator has configured.
type Endpoint struct {
	url     string
	dialect *dialect
	bucket  *Bucket
	// verifiesByDefault means that the URL has no sslmode, and names another machine.
	verifiesByDefault bool
	// PasswordFile is read for each connection, so that the password can be rotated. Without it,
	// PGPASSWORD and PostgreSQL's password file apply.
	PasswordFile string
}

// ParseEndpoint checks a postgres:// or redshift:// URL. Its errors never quote the URL, which may
// contain a password by mistake.
func ParseEndpoint(text string) (*Endpoint, error) {
	u, err := url.Parse(text)
	if err != nil || u.Hostname() == "" || u.User.Username() == "" || len(u.Path) < 2 || strings.Count(text, "@") != 1 || u.Fragment != "" {
		return nil, errors.New("expected postgres://USER@HOST[:PORT]/DATABASE or redshift://USER@HOST[:PORT]/DATABASE, without a password")
	}
	query, err := url.ParseQuery(u.RawQuery)
	if _, hasPassword := u.User.Password(); hasPassword || query.Has("password") {
		return nil, errors.New("the URL must not contain a password: use --warehouse-password-file or PGPASSWORD")
	}
	known := err == nil
	for name := range query {
		known = known && (slices.Contains(urlParameters, name) || u.Scheme == "redshift" && slices.Contains(stagingParameters, name))
	}
	if !known {
		return nil, errors.New("the URL may only have the parameters " + strings.Join(urlParameters, ", ") +
			", and for Redshift " + strings.Join(stagingParameters, ", "))
	}
	e, port := &Endpoint{dialect: postgres}, "5432"
	if query.Get("sslmode") == "" && !destination.IsLoopback(u.Hostname()) {
		e.verifiesByDefault = true
		query.Set("sslmode", "verify-full")
	}
	switch u.Scheme {
	case "postgres", "postgresql":
	case "redshift":
		e.dialect, port = redshift, "5439"
		query.Set("sslmode", cmp.Or(query.Get("sslmode"), "require"))
		if e.bucket, err = parseBucket(query); err != nil {
			return nil, err
		}
	default:
		return nil, errors.New("the URL must start with postgres:// or redshift://")
	}
	u.Scheme, u.Host = "postgres", net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), port))
	u.RawQuery = strings.ReplaceAll(query.Encode(), "+", "%20")
	e.url = u.String()
	return e, nil
}

// Redshift reports whether the database is Redshift.
func (e *Endpoint) Redshift() bool { return e.dialect == redshift }

// Bucket returns the bucket for COPY, or nil if the URL names none.
func (e *Endpoint) Bucket() *Bucket { return e.bucket }

// Check reads the files that a connection needs, without connecting.
func (e *Endpoint) Check() error {
	_, err := e.config()
	return err
}

func (e *Endpoint) config() (*pgconn.Config, error) {
	c, err := pgconn.ParseConfig(e.url)
	if err != nil {
		return nil, err
	}
	if e.PasswordFile != "" {
		password, err := os.ReadFile(e.PasswordFile)
		if failure, ok := errors.AsType[*os.PathError](err); ok {
			return nil, fmt.Errorf("read the password file: %w", failure.Err) // the path may be a password by mistake
		}
		c.Password = strings.TrimRight(string(password), "\r\n")
	}
	c.RuntimeParams["application_name"], c.RuntimeParams["client_encoding"] = "roundtable", "UTF8"
	return c, nil
}

// Connect opens a connection for the work on one table.
func (e *Endpoint) Connect(ctx context.Context, t Table) (*Conn, error) {
	config, err := e.config()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	pg, err := e.connect(ctx, config)
	if err != nil {
		return nil, err
	}
	c := &Conn{session: wire{pg}, dialect: e.dialect, table: t, bucket: e.bucket}
	if encoding := pg.ParameterStatus("server_encoding"); e.dialect == postgres && encoding != "UTF8" && encoding != "SQL_ASCII" {
		c.Close()
		return nil, fmt.Errorf("the database has the encoding %s, which cannot hold all strings: use a UTF8 database", encoding)
	}
	return c, nil
}

// connect says what to change if the server does not meet the default sslmode.
func (e *Endpoint) connect(ctx context.Context, config *pgconn.Config) (*pgconn.PgConn, error) {
	pg, err := pgconn.ConnectConfig(ctx, config)
	// The driver has no type for a refusal of TLS, so the other causes are ruled out.
	_, fromDatabase := errors.AsType[*pgconn.PgError](err)
	_, fromNetwork := errors.AsType[net.Error](err)
	if err != nil && e.verifiesByDefault && !fromDatabase && !fromNetwork && ctx.Err() == nil {
		return nil, fmt.Errorf("a warehouse on another machine needs verified TLS: add sslrootcert=FILE to its URL in --warehouse to trust its CA, "+
			"or sslmode=disable to send the password and items in plaintext: %w", err)
	}
	return pg, err
}

// session runs statements. Parameters and results are text, and nil is NULL.
type session interface {
	run(ctx context.Context, sql string, params [][]byte) (result, error)
	close()
}

type result struct {
	rows     [][][]byte
	affected int64
}

// wire is a session that uses no named prepared statements, so it also works through a pooler.
type wire struct{ conn *pgconn.PgConn }

func (w wire) run(ctx context.Context, sql string, params [][]byte) (result, error) {
	if len(params) > 0 {
		r := w.conn.ExecParams(ctx, sql, params, nil, nil, nil).Read()
		return result{r.Rows, r.CommandTag.RowsAffected()}, r.Err
	}
	all, err := w.conn.Exec(ctx, sql).ReadAll()
	if err != nil || len(all) == 0 {
		return result{}, err
	}
	return result{all[0].Rows, all[0].CommandTag.RowsAffected()}, nil
}

func (w wire) close() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_ = w.conn.Close(ctx) // the server rolls back in any case
}

func isUndefinedTable(err error) bool {
	e, ok := errors.AsType[*pgconn.PgError](err)
	return ok && e.Code == "42P01"
}
