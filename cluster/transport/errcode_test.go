package transport_test

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/cluster/transport/errcode"
	"github.com/roundtabledb/roundtable/storage"
)

func TestOnlyTheRefusedNodeGetsTheCode(t *testing.T) {
	refusal := errcode.DiskReplaced.Wrap(storage.Validationf("any wording"))
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		defer c.stop()
		heard := make(chan error, 10)
		c.options = func(o *transport.Options) { o.Refused = func(err error) { heard <- err } }
		a := c.add("a", handleEcho)
		c.options = func(o *transport.Options) { o.Admit = func(transport.Handshake) error { return refusal } }
		b := c.add("b", handleEcho)
		for _, err := range []error{a.echo(background, "b", "x"), b.echo(background, "a", "x")} {
			if err == nil || errors.Is(err, errcode.NodeRemoved) {
				t.Errorf("a call returns %v with code %q", err, errcode.Of(err))
			}
		}
		if err := <-heard; !errors.Is(err, errcode.DiskReplaced) || storage.KindOf(err) != storage.Validation {
			t.Errorf("the refused node gets %v with code %q", err, errcode.Of(err))
		}
	})
}

func TestUnknownMethodHasACode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		defer c.stop()
		a := c.add("a", nil)
		c.add("b", nil)
		if err := a.echo(background, "b", "x"); !errors.Is(err, errcode.UnknownMethod) {
			t.Errorf("got %v with code %q", err, errcode.Of(err))
		}
	})
}
