package integration

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/admin/checklist"
	"github.com/roundtabledb/roundtable/region/process"
)

func TestImportedExampleSecretIsRefusedAndReported(t *testing.T) {
	example := aws.Credentials{AccessKeyID: "AKIAFROMTHEMANUAL", SecretAccessKey: "something-long-and-random"}
	entry := strings.NewReplacer(`"admin"`, `"app"`, `"key"`, `"`+example.AccessKeyID+`"`, `"secret"`, `"`+example.SecretAccessKey+`"`).Replace(adminEntry)
	var isExample func(string) bool
	o := processtest.Options{Durable: true, Configure: func(c *process.Config) { c.IsExampleSecret = isExample }}
	runIdentityStore(t, o, `{"Users": {`+adminEntry+`,`+entry+`}}`, func(w *world) {
		reported := func() string {
			return fmt.Sprint(strings.Contains(w.operate("eu", http.MethodGet, "/production"), example.AccessKeyID+" of user app"),
				strings.Contains(fmt.Sprint(w.At("eu").Status(w.t.Context()).Problems), "stored_key_refused"))
		}
		w.wantText(w.operate("eu", http.MethodPost, "/iam/import?keep=admin"), "200 ")
		w.replaceFile(onlyAdmin, "eu-1")
		w.want(w.works("eu", example)+" "+reported(), "ok true false")

		w.Stop("eu-1")
		isExample = checklist.IsPublished
		w.Start("eu-1")
		time.Sleep(5 * time.Second)
		w.want(w.works("eu", example)+" "+reported(), unknown+" true true")
		w.want(w.works("eu", w.addKey("eu", "app"))+w.deleteKey("eu", "app", example)+" "+reported(), "okok false false")
	})
}
