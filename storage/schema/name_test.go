package schema

import "testing"

func TestAClientsNameStaysInItsAccount(t *testing.T) {
	const a, b = "111111111111", "222222222222"
	for _, member := range []string{"", a} {
		for _, name := range []string{"orders", b + ":orders", a + ":orders", ":orders", "12345678901:x", ""} {
			qualified := QualifiedName(member, name)
			if got, _ := SplitName(qualified); tableName.MatchString(qualified) && (got != member || name != "orders") {
				t.Errorf("%q of account %q is the table %q", name, member, qualified)
			}
		}
		if table := (Table{Name: QualifiedName(member, "orders")}); !tableName.MatchString(table.Name) || table.Member() != member || table.ShortName() != "orders" {
			t.Errorf("orders of account %q is %q", member, table.Name)
		}
	}
}
