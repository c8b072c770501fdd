package migrate

import (
	"context"
	"fmt"
	"math/rand/v2"

	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// checkWritable fails if a table refuses writes. It deletes a random key, which changes no item, makes no stream
// record and, unlike a conditional write, needs only the permission that a copy has. A denial proves nothing: a
// policy may limit the copy to the keys that exist, and the application has other credentials.
func (c *Client) checkWritable(ctx context.Context, table string, keys []schema.KeyAttribute) error {
	text := []byte("{")
	for _, k := range keys {
		// 36 digits are a valid string, number and base64 text.
		text = fmt.Appendf(awsjson.AppendString(text, k.Name), `:{"%v":"9%017d%018d"},`, k.Kind, rand.Int64N(1e17), rand.Int64N(1e18))
	}
	key, err := awsjson.NewReader(append(text[:len(text)-1], '}')).Item()
	if err != nil {
		return err
	}
	if err = c.write(ctx, table, []change{{key: key}}); isException(err, accessDenied) {
		return nil
	}
	return err
}
