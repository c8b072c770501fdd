package principals

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/auth"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/region/service/problem"
)

// CheckNewRegion returns an error if a region must not be created with the verifier's credentials file.
func CheckNewRegion(v *auth.Verifier, file string) error {
	if weakened := v.WeakenedPolicies(); len(weakened) > 0 {
		return fmt.Errorf("the region was not created, because a policy in the credentials file %s is weaker than it reads: %w", file, weakened[0])
	}
	return nil
}

// AccountFeature reports the weakened policies of the credentials file and of tables. A new policy of that kind
// is refused where it is written. Those that a region already has stay in force, and are listed as problems.
func AccountFeature(v *auth.Verifier) service.Feature {
	return func(env *service.Env) (service.Service, error) {
		stored := &storedPolicies{verifier: v}
		return service.Service{Problems: func(l *problem.List) {
			for _, err := range v.WeakenedPolicies() {
				l.Add(problem.PolicyWeakened, problem.Subject{Kind: "credentials"}, "a policy in the credentials file is weaker than it reads").Detail(err.Error())
			}
			stored.report(l, env.Node().Catalog().State())
		}}, nil
	}
}

// storedPolicies checks resource policies, each text only once.
type storedPolicies struct {
	verifier *auth.Verifier

	mu      sync.Mutex
	results map[[2]string]error // by account and text
	// members counts the accounts that were known for them.
	members int
}

func (s *storedPolicies) report(l *problem.List, state *catalog.State) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if n := len(s.verifier.Members()); n != s.members {
		s.results, s.members = nil, n
	}
	results := map[[2]string]error{}
	for _, name := range state.TableNames() {
		policies := state.Tables[name].Policies
		for _, label := range slices.Sorted(maps.Keys(policies)) {
			key := [2]string{state.Tables[name].Member(), policies[label].Text}
			err, known := s.results[key]
			if !known {
				err = s.check(key[0], key[1])
			}
			if results[key] = err; err != nil {
				l.Add(problem.PolicyWeakened, problem.Subject{Kind: "resource-policy"}, "a resource policy is weaker than it reads").Tables(name).Detail(err.Error())
			}
		}
	}
	s.results = results
}

func (s *storedPolicies) check(member, text string) error {
	d, err := policy.ParseResource([]byte(text))
	if err != nil {
		return nil // it denies every request
	}
	return cmp.Or(s.verifier.AccountOf(member).Check(d), d.CheckSpelling())
}
