package process

import (
	"github.com/roundtabledb/roundtable/region/admin/traffic"
	"github.com/roundtabledb/roundtable/region/service"
)

// Serving returns why a load balancer should send this node no requests, or nil. With strong, it
// also fails if another node of the region serves strong tables better.
func (p *Process) Serving(strong bool) error {
	if err := p.readyIn(nil); err != nil {
		return err
	}
	return p.traffic().Check(strong)
}

func (p *Process) traffic() *traffic.Monitor { return service.Use[*traffic.Monitor](&p.env) }
