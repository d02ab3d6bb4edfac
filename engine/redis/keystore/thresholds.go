package keystore

// The numbers of elements, and of bytes, at which a key changes its form or a command its method.
// They define the costs that the manual states, and the sizes at which these are tested.
const (
	LargeCount   = 1024
	LargeBytes   = largeBytes
	TrustedCount = trustedCount
	RankedCount  = rankedCount
	RankLeaf     = 2 * minFanout
	SampledCount = fewElements + rowsPerDraw
)
