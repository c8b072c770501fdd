package check

import "fmt"

// Delivered checks the result of anti-entropy repair. repaired counts the items that a region lacked although
// another had delivered them.
func Delivered(repaired int64) error {
	if repaired == 0 {
		return nil
	}
	return &Violation{Promise: "what was delivered to a region stays there", Detail: fmt.Sprintf("%d items were given back when regions were compared", repaired)}
}
