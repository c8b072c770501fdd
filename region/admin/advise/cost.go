package advise

import (
	"time"

	"github.com/roundtabledb/roundtable/region/admin/advise/pricing"
)

// minCostMinutes is the shortest time in which auto scaling can react to falling traffic.
const minCostMinutes = 15

// Cost is what the observed traffic would cost per month on AWS.
type Cost struct {
	// Status is OK if there are plans. Otherwise Notes has the reason.
	Status      Status           `json:"status"`
	Prices      pricing.Source   `json:"prices"`
	Plans       []pricing.Plan   `json:"plans,omitempty"`
	AutoScaling []pricing.Replay `json:"autoScaling,omitempty"`
	// Notes says what the estimate assumes or lacks.
	Notes []string `json:"notes,omitempty"`
}

func cost(o *Observation, prices pricing.Prices) Cost {
	c := Cost{Status: OK, Prices: prices.Source}
	recorded := o.recorded(&o.Resources[0])
	switch {
	case o.Metrics.missing():
		c.Status = o.Metrics.Status
		c.note("%s", o.Metrics.Reason)
		return c
	case recorded < minCostMinutes*time.Minute:
		c.Status = InsufficientData
		c.note("Has %s of metrics; needs %d.", count(int64(recorded.Minutes()), "complete minute"), minCostMinutes)
		return c
	case recorded < 24*time.Hour:
		c.note("Extrapolated from only %s, which misses the daily cycle.", duration(recorded))
	}
	usage := pricing.Usage{Regions: 1 + o.OtherReplicas, StandardIA: o.StandardIA}
	var throttles float64
	for i := range o.Resources {
		r := &o.Resources[i]
		usage.Items += r.Items
		usage.Bytes += r.Bytes
		usage.Loads = append(usage.Loads, c.loads(o, r)...)
		throttles += r.Throttles
	}
	c.Plans, c.AutoScaling = pricing.Estimate(usage, prices)

	if throttles > 0 {
		c.note("%.0f throttled accesses consumed nothing and are not priced.", throttles)
	}
	if o.StandardIA {
		c.note("Reserved capacity is not available for the table class Standard-IA.")
	}
	if o.OtherReplicas > 0 {
		c.note("Includes the writes and storage of %d replicas, but only this region's reads. Replicated writes cannot be reserved.", usage.Regions)
	}
	if o.Strong {
		c.note("Includes only the writes that were sent to this region. Add the write costs that the other regions report.")
	}
	return c
}

func (c *Cost) note(format string, args ...any) {
	c.Notes = append(c.Notes, printer.Sprintf(format, args...))
}

// loads returns what a resource is billed for.
func (c *Cost) loads(o *Observation, r *Resource) []pricing.Load {
	if r.Local {
		return nil
	}
	if len(r.ReadUnits) == 0 {
		c.note("Index %s has no metrics yet, so only its storage is priced.", r.Index)
		return nil
	}
	writes := r.WriteUnits
	// The metrics of an index lack the writes that arrive by replication.
	switch {
	case r.Index == "" || o.ReplicatedUnits == 0:
	case o.LocalUnits == 0:
		c.note("The writes to index %s are not priced: they are measured only in regions that clients write to.", r.Index)
	default:
		factor := 1 + o.ReplicatedUnits/o.LocalUnits
		writes = make([]float64, len(r.WriteUnits))
		for i, units := range r.WriteUnits {
			writes[i] = units * factor
		}
		c.note("The writes to index %s are this region's, multiplied by %.2f for those of other regions.", r.Index, factor)
	}
	return []pricing.Load{{Index: r.Index, Minutes: r.ReadUnits}, {Index: r.Index, Write: true, Minutes: writes}}
}
