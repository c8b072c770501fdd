package main

import (
	"errors"
	"fmt"
	"net"
)

// The demo's ports are derived from that of the first region's endpoint: three for the regions, one for the global
// endpoint, then the peer and gossip ports. They avoid the ports of deploy/compose, which begin at 8101.
const demoPorts = 62

func (d *demo) endpoint(region int) string { return loopback(d.port + region) }

func (d *demo) globalEndpoint() string { return loopback(d.port + len(demoRegions)) }

func (d *demo) peerAddress(p place) string { return loopback(d.port + 10 + 10*p.region + p.node) }

func (d *demo) gossipAddress(p place) string { return loopback(d.port + 40 + 10*p.region + p.node) }

func loopback(port int) string { return fmt.Sprintf("127.0.0.1:%d", port) }

// choosePorts checks that all ports are free before anything starts. If the user did not choose them, it takes the
// first free block.
func (d *demo) choosePorts() error {
	if d.port != 0 {
		if err := d.portsFree(); err != nil {
			return fmt.Errorf("%w. The demo takes ports %d to %d: choose others with --port, or with the variable %s", err, d.port, d.port+demoPorts, variable("port"))
		}
		return nil
	}
	const first, last, step = 8001, 30001, 100
	for d.port = first; d.port <= last; d.port += step {
		if d.portsFree() == nil {
			return nil
		}
	}
	return errors.New("no free ports found for the demo: set --port")
}

// portsFree returns an error that names a port in use, if there is one.
func (d *demo) portsFree() error {
	for r := range demoRegions {
		streams := []string{d.endpoint(r)}
		if r == 0 {
			streams = append(streams, d.globalEndpoint())
		}
		for n := range demoNodes {
			gossip := d.gossipAddress(place{r, n})
			streams = append(streams, d.peerAddress(place{r, n}), gossip)
			c, err := net.ListenPacket("udp", gossip)
			if err != nil {
				return err
			}
			_ = c.Close()
		}
		for _, address := range streams {
			l, err := net.Listen("tcp", address)
			if err != nil {
				return err
			}
			_ = l.Close()
		}
	}
	return nil
}
