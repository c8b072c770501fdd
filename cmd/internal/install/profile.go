package install

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/region/auth"
)

// Profile is a shell script that connects roundtable, the AWS CLI and the SDKs to a region as a user.
type Profile struct {
	Region string `json:"region"`
	User   string `json:"user"`
	Path   string `json:"path"`
}

// profileLayout finds ca.pem next to the script where the shell can tell, so that the folder can be moved.
const profileLayout = `# Connects roundtable, the AWS CLI and the AWS SDKs to %[1]s as the user %[2]s.
# Load it with ". FILE". It contains a secret key.
unset AWS_PROFILE AWS_DEFAULT_PROFILE AWS_SESSION_TOKEN
# These would override AWS_ENDPOINT_URL, and send the requests elsewhere.
unset AWS_ENDPOINT_URL_DYNAMODB AWS_ENDPOINT_URL_DYNAMODB_STREAMS
export AWS_IGNORE_CONFIGURED_ENDPOINT_URLS=false
export AWS_ACCESS_KEY_ID=%[3]s
export AWS_SECRET_ACCESS_KEY=%[4]s
export AWS_REGION=%[1]s AWS_DEFAULT_REGION=%[1]s
export AWS_ENDPOINT_URL=%[5]s
export ROUNDTABLE_ENDPOINT_URL="$AWS_ENDPOINT_URL"
export ROUNDTABLE_ENDPOINT=%[6]s
# roundtable uses another node if the first is out of service. Each list must begin with the endpoint above.
export ROUNDTABLE_FAILOVER_ENDPOINT_URLS=%[8]s
export ROUNDTABLE_FAILOVER_ENDPOINTS=%[9]s
if [ -n "${BASH_VERSION-}${ZSH_VERSION-}" ]; then
  AWS_CA_BUNDLE="$(CDPATH='' cd -- "$(dirname -- "${BASH_SOURCE:-$0}")" >/dev/null && pwd)/ca.pem"
else
  AWS_CA_BUNDLE=%[7]s
fi
export AWS_CA_BUNDLE
export ROUNDTABLE_CA_FILE="$AWS_CA_BUNDLE"
`

// writeProfiles writes the profiles that lead to a region's nodes, for those of the generated users that still exist.
func (g *generator) writeProfiles(nodes []Node, credentials, ca []byte) error {
	region := nodes[0].Region
	var api, ops, global []string
	for _, n := range nodes {
		api, ops = append(api, "https://"+n.address(apiPort)), append(ops, "https://"+n.address(opsPort))
		if address := g.globalAddress(n); address != "" {
			global = append(global, "https://"+address)
		}
	}
	keys, _, err := auth.ParseKeys(credentials)
	if err != nil {
		return fmt.Errorf("the credentials of an existing node: %w", err)
	}
	dir := filepath.Join(g.Dir, "clients")
	found, err := exists(filepath.Join(dir, caFile))
	if err == nil && !found {
		err = g.changes.create(dir, file{caFile, ca, publicFile})
	}
	if err != nil {
		return err
	}
	ids := slices.Sorted(maps.Keys(keys))
	for _, user := range []string{adminUser, appUser} {
		i := slices.IndexFunc(ids, func(id string) bool { return keys[id].Profile == user })
		if i < 0 {
			continue
		}
		// An application follows a failover, but an operator must reach the region's own replicas.
		key, api := keys[ids[i]], api
		if user == appUser && len(global) > 0 {
			api = global
		}
		script := fmt.Appendf(nil, profileLayout, region, user, Quote(key.ID), Quote(key.Secret),
			Quote(api[0]), Quote(ops[0]), Quote(filepath.Join(g.root, "clients", caFile)), Quote(strings.Join(api, ",")), Quote(strings.Join(ops, ",")))
		name := region + "-" + user + ".env"
		if err := g.changes.create(dir, file{name, script, privateFile}); err != nil {
			return err
		}
		g.result.Profiles = append(g.result.Profiles, Profile{region, user, filepath.Join(dir, name)})
	}
	return nil
}

// Quote returns a word for a POSIX shell, in quotes if it needs them.
func Quote(word string) string {
	const safe = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-./:@"
	if word != "" && strings.Trim(word, safe) == "" {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}
