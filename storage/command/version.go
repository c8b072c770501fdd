package command

// ClusterVersion selects the encoding of a batch, the commands that
// exist, and their effects. A region's catalog raises it once every registered node
// supports the next one, and never lowers it. Each entry records the version at which
// it was written, so it has the same effect on any node at any later time.
type ClusterVersion uint8

// The cluster versions. features.go says what each one adds.
const (
	// V1 uses codec versions 1 and 2. Every release supports it.
	V1 ClusterVersion = 1
	// V2 uses codec version 3.
	V2 ClusterVersion = 2
	// V3 uses codec version 4.
	V3 ClusterVersion = 3
	// V4 uses codec version 5.
	V4 ClusterVersion = 4
	// V5 uses codec version 6.
	V5 ClusterVersion = 5
	// V6 uses codec version 7.
	V6 ClusterVersion = 6
	// V7 uses codec version 8.
	V7 ClusterVersion = 7
	// V8 uses codec version 9.
	V8 ClusterVersion = 8
	// V9 uses codec version 10.
	V9 ClusterVersion = 9
	// V10 uses codec version 11.
	V10 ClusterVersion = 10
	// V11 uses codec version 12.
	V11 ClusterVersion = 11
	// V12 uses codec version 13.
	V12 ClusterVersion = 12
	// V13 uses codec version 14.
	V13 ClusterVersion = 13
	// MinVersion is the lowest version that this release writes: that of the previous release. It reads and applies all versions.
	MinVersion = V12
	// NewestVersion is the highest version that this release supports.
	NewestVersion = V13
)

// MaxKeySize returns the maximum size of an encoded key at the cluster version.
func (v ClusterVersion) MaxKeySize() int {
	if v < VersionLongKeys {
		return firstMaxKeySize
	}
	return MaxKeySize
}

// RequiredVersion returns the lowest version that supports an encoded command, or NewestVersion+1 if
// the command is unknown. Except for Configure and Journal, it reads only the kind and the flags: any
// addition to a command, or to an operation of a transaction, must change one of those.
func RequiredVersion(b []byte) ClusterVersion {
	if hasEpoch(b) {
		return max(VersionClientEpochs, fieldsVersion(withoutEpoch(b)))
	}
	return fieldsVersion(b)
}

func fieldsVersion(b []byte) ClusterVersion {
	if len(b) < 2 {
		return V1 // invalid, so every release refuses it
	}
	if Kind(b[0]).inTxn() && b[1]&flagMillis != 0 {
		return max(Kind(b[0]).requiredVersion(), VersionCommitTimes)
	}
	if Kind(b[0]) == Journal { // every flag that requires a version is older
		return journalVersion(b)
	}
	if b[1]&flagShared != 0 {
		return max(Kind(b[0]).requiredVersion(), VersionSizeBudget)
	}
	if b[1]&flagTxn != 0 {
		return max(Kind(b[0]).requiredVersion(), VersionTransactions)
	}
	if Kind(b[0]) == Configure {
		return settingsVersion(b)
	}
	return Kind(b[0]).requiredVersion()
}

// KindOf returns the kind of an encoded command, or 0 if b is empty.
func KindOf(b []byte) Kind {
	switch b = withoutEpoch(b); {
	case len(b) == 0:
		return 0
	case Kind(b[0]) == turnedMerge, Kind(b[0]) == attributeMerge:
		return Merge
	case Kind(b[0]).isPositioned():
		return Put + Kind(b[0]) - positionedPut
	case Kind(b[0]) == boundedTend:
		return Tend
	case Kind(b[0]) == boundedPut:
		return Put
	case Kind(b[0]) == claimedTransact:
		return Transact
	case Kind(b[0]) == claimedCommit:
		return Commit
	}
	return Kind(b[0])
}

// newestKind is the last of the kinds.
const newestKind = inEpoch

// requiredVersion returns the cluster version that introduced the kind.
func (k Kind) requiredVersion() ClusterVersion {
	switch {
	case k <= Consumer:
		return V1
	case k <= Forget:
		return V2
	case k <= Finish:
		return V3
	case k <= turnedMerge:
		return V6
	case k <= Import:
		return V7
	case k <= Cursor:
		return V8
	case k <= ResetVersion:
		return V9
	case k <= attributeMerge:
		return V10
	case k <= boundedPut:
		return V11
	case k <= PurgeItems:
		return V12
	case k <= newestKind:
		return V13
	default:
		return NewestVersion + 1
	}
}
