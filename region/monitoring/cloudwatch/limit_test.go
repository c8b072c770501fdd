package cloudwatch

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
)

func TestConcurrencyIsLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		operation := New(Options{}).limited(func(context.Context, *awsjson.Request, []byte) ([]byte, error) {
			<-release
			return nil, nil
		})
		succeed := func() {
			if _, err := operation(t.Context(), &awsjson.Request{}, nil); err != nil {
				t.Error(err)
			}
		}
		var running sync.WaitGroup
		for range maxConcurrent {
			running.Go(succeed)
		}
		synctest.Wait()
		if _, err := operation(t.Context(), &awsjson.Request{}, nil); err == nil || awsjson.ExceptionOf(err).Name != "ThrottlingException" {
			t.Errorf("one request too many: %v", err)
		}
		running.Go(succeed)
		synctest.Wait()
		close(release)
		running.Wait()
	})
}
