package items

import (
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/expr"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// parseUpdate makes the update of an UpdateItem, if it has one.
func (in *itemRequest) parseUpdate(cmd *command.Command, b *expr.Bindings) (err error) {
	switch {
	case in.Update.Set:
		cmd.Update, err = expr.ParseUpdate(in.Update.Value, b)
	case in.Updates != nil:
		cmd.Update, err = expr.UpdateOf(in.Updates)
	}
	return err
}

// checkUpdate refuses an update of a key attribute, and one that no item or index has room for.
func checkUpdate(t *schema.Table, u *expr.Update) error {
	for _, path := range u.Paths() {
		name := path[0].Name
		if name == t.Partition.Name || t.Sort != nil && name == t.Sort.Name {
			return awsjson.Validationf("One or more parameter values were invalid: "+
				"Cannot update attribute %s. This attribute is part of the key", name)
		}
	}
	if u.Charge() > item.MaxSize {
		return item.UpdateTooLarge()
	}
	return checkAssignedKeys(t, u)
}
