package advise

const (
	// minKeyAccesses keeps chance from making one of many keys look hot.
	minKeyAccesses = 500
	// skewedShare is about three times the share of the top key in a Zipf workload over a million keys.
	skewedShare = 0.2
	// minDistinctKeys is the lowest cardinality that passes.
	minDistinctKeys = 20
)

const shardAdvice = "Choose a partition key with more, evenly used values, or append a shard number to it and read all shards."

func keySkew(o *Observation, r *Resource) Result {
	result := hottestKey(o, r)
	if r.PartitionThrottles == 0 {
		return result
	}
	// A partition at its limit needs no sample to prove it.
	evidence := Numbers{"partitionThrottleEvents": r.PartitionThrottles}.result(Finding,
		"%.0f accesses to %s exceeded a partition's limit of 3,000 read or 1,000 write units per second.", r.PartitionThrottles, r.name())
	if result.Status != Finding {
		return evidence.advise(`Find the keys with "roundtable top %s". %s`, o.Table, shardAdvice)
	}
	result.Summary += " " + evidence.Summary
	result.Numbers["partitionThrottleEvents"] = r.PartitionThrottles
	return result
}

func hottestKey(o *Observation, r *Resource) Result {
	if result, ok := enoughKeys(o, r); !ok {
		return result
	}
	k := r.Keys
	seconds := max(k.Duration.Seconds(), 1)
	n := Numbers{
		"accesses": float64(k.Accesses), "seconds": seconds, "hottestKeyShare": k.Share,
		"readUnitsPerSecond": k.ReadUnits / seconds, "writeUnitsPerSecond": k.WriteUnits / seconds,
	}
	if k.Share < skewedShare {
		return n.result(OK, "The hottest partition key took %.1f%% of the load in %s.", 100*k.Share, k.window())
	}
	result := n.result(Finding, "The partition key %s took %.0f%% of the load on %s in %s, averaging %.1f read and %.1f write units per second. "+
		"A partition serves 3,000 or 1,000.", k.Hottest, 100*k.Share, r.name(), k.window(), k.ReadUnits/seconds, k.WriteUnits/seconds)
	if k.ReadUnits > 3*k.WriteUnits {
		return result.advise("Cache this key's items, or spread them over several partition keys.")
	}
	return result.advise(shardAdvice)
}

func keyCardinality(o *Observation, r *Resource) Result {
	if result, ok := enoughKeys(o, r); !ok {
		return result
	}
	k := r.Keys
	n := Numbers{"accesses": float64(k.Accesses), "seconds": k.Duration.Seconds(), "distinctKeys": float64(k.Distinct)}
	if k.Distinct >= minDistinctKeys {
		return n.result(OK, "About %d distinct partition keys in %s.", k.Distinct, k.window())
	}
	return n.result(Finding, "Only %s of %s served all of %s. Adding partitions cannot spread this load.",
		count(k.Distinct, "partition key"), r.name(), k.window()).advise(shardAdvice)
}

// enoughKeys returns the reason and false if the keys of r cannot be judged.
func enoughKeys(o *Observation, r *Resource) (Result, bool) {
	switch k := r.Keys; {
	case o.HotKeys.missing():
		return o.HotKeys.result(), false
	case k == nil:
		return Result{Status: InsufficientData, Summary: "No keys were collected. Enable Contributor Insights, or sample live traffic (roundtable advise --sample)."}, false
	case k.Accesses < minKeyAccesses:
		result := Numbers{"accesses": float64(k.Accesses), "seconds": k.Duration.Seconds()}.result(InsufficientData,
			"Saw %s; needs %d.", k.window(), minKeyAccesses)
		if k.Sampled {
			result.Summary += " Enable Contributor Insights, or sample for longer (roundtable advise --sample)."
		}
		return result, false
	}
	return Result{}, true
}

func (k *Keys) window() string {
	if k.Sampled {
		return printer.Sprintf("%d accesses (%s sample)", k.Accesses, duration(k.Duration))
	}
	return printer.Sprintf("%d accesses (last %s)", k.Accesses, duration(k.Duration))
}
