package admin

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/roundtabledb/roundtable/region/auth/opsguard"
	"github.com/roundtabledb/roundtable/region/backup/regionrestore"
)

// restoreTimeout allows for reading the manifests of thousands of backups.
const restoreTimeout = 5 * time.Minute

// restoreHandlers maps the routes of `roundtable backup restore` to their handlers.
func (s *Server) restoreHandlers(region regionrestore.Region) map[string]http.Handler {
	return map[string]http.Handler{
		"POST " + regionrestore.PlanPath: s.restoreHandler(func(ctx context.Context, r *http.Request) (any, error) {
			request, err := regionrestore.ParseRequest(r.URL.Query())
			if err != nil {
				return nil, err
			}
			return region.Plan(ctx, request)
		}),
		"POST " + regionrestore.StartPath: s.restoreHandler(func(ctx context.Context, r *http.Request) (any, error) {
			source, err := regionrestore.ParseSource(r.URL.Query())
			if err != nil {
				return nil, err
			}
			return region.Start(ctx, source)
		}),
		"POST " + regionrestore.PollPath + "{table}": s.restoreHandler(func(ctx context.Context, r *http.Request) (any, error) {
			return region.Poll(ctx, r.PathValue("table"))
		}),
	}
}

func (s *Server) restoreHandler(call func(context.Context, *http.Request) (any, error)) http.HandlerFunc {
	return opsguard.JSON(restoreTimeout, http.StatusBadRequest, func(ctx context.Context, r *http.Request) (any, error) {
		select {
		case <-s.opened:
			return call(ctx, r)
		default:
			return nil, errors.New("the node has not joined its region yet")
		}
	})
}
