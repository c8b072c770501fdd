package group_test

import (
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
)

const allPeers = "abcde"

// quorumOf parses voters such as "abcd", or "abcd cd" if d replaces c.
func quorumOf(s string) (q group.Quorum) {
	peer := func(letter rune) cluster.PeerID { return cluster.PeerID{Node: cluster.NodeID(letter)} }
	voters, pair, joint := strings.Cut(s, " ")
	for _, letter := range voters {
		q.Voters = append(q.Voters, peer(letter))
	}
	if joint {
		q.Replacement = group.Replacement{Outgoing: peer(rune(pair[0])), Incoming: peer(rune(pair[1]))}
	}
	return q
}

// formedBy takes a set of allPeers as a bit mask.
func formedBy(voters string, set int) bool {
	return quorumOf(voters).FormedBy(func(p cluster.PeerID) bool { return set>>strings.Index(allPeers, string(p.Node))&1 == 1 })
}

func TestJointQuorumIsAMajorityOfBothHalves(t *testing.T) {
	for set := range 1 << len(allPeers) {
		if got, want := formedBy("abcd cd", set), formedBy("abc", set) && formedBy("abd", set); got != want {
			t.Errorf("set %05b is a quorum: %v, want %v", set, got, want)
		}
	}
}

func TestJointQuorumsIntersectThoseOfAllowedChanges(t *testing.T) {
	for next, allowed := range map[string]bool{
		"abcd cd": true, "abc": true, "abd": true, "abcd": true,
		"acd": false, "bcd": false, "abcde": false,
	} {
		intersect := true
		for set := range 1 << len(allPeers) {
			intersect = intersect && !(formedBy("abcd cd", set) && formedBy(next, ^set))
		}
		if intersect != allowed {
			t.Errorf("all quorums intersect those of %q: %v, want %v", next, intersect, allowed)
		}
	}
}
