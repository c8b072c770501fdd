package link

import (
	"context"

	pb "github.com/roundtabledb/roundtable/proto/replication"
	"github.com/roundtabledb/roundtable/storage"
)

// Consent is a region's reply to a request to leave a global table.
type Consent uint8

// The replies. NoResponse, the zero value, accompanies an error.
const (
	NoResponse Consent = Consent(pb.Consent_NO_ANSWER)
	// Granted means that the region is leaving or, in a dry run, would leave.
	Granted Consent = Consent(pb.Consent_GIVEN)
	// Protected means that the replica has deletion protection.
	Protected Consent = Consent(pb.Consent_PROTECTED)
	// Busy means that the table is being updated, or does not list the caller as a member.
	Busy Consent = Consent(pb.Consent_BUSY)
	// Gone means that the region no longer has a replica.
	Gone Consent = Consent(pb.Consent_GONE)
)

// Leave asks the remote region to delete its replica. With dryRun it only asks whether it would.
func (l *Link) Leave(ctx context.Context, globalID string, dryRun bool) (Consent, error) {
	s, err := l.await(ctx)
	if err != nil {
		return NoResponse, err
	}
	return s.leave(ctx, globalID, dryRun)
}

func (s *session) leave(ctx context.Context, globalID string, dryRun bool) (Consent, error) {
	reply, err := s.client.Leave(ctx, &pb.LeaveRequest{Hello: s.self, Table: globalID, DryRun: dryRun})
	if err != nil {
		return NoResponse, &storage.Error{Kind: storage.Unavailable, Op: "link.Leave", Err: err}
	}
	if _, err := s.check(reply.GetHello()); err != nil {
		return NoResponse, err
	}
	return Consent(reply.GetConsent()), nil
}

// Leave serves Link.Leave.
func (v service) Leave(ctx context.Context, m *pb.LeaveRequest) (*pb.LeaveReply, error) {
	s := v.server
	peer, err := s.admit(ctx, m.GetHello())
	if err != nil {
		return nil, err
	}
	consent, err := s.options.Handler.Leave(ctx, peer.Region, m.GetTable(), m.GetDryRun())
	if err != nil {
		return nil, unavailable(err)
	}
	return &pb.LeaveReply{Hello: s.hello(ctx, peer.Region), Consent: pb.Consent(consent)}, nil
}
