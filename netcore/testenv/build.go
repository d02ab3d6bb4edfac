package testenv

// SeparateBuildFlags are the GOFLAGS of tests that build the client without cgo, as users do. With
// -trimpath they share the build cache, wherever their modules are. They compile every dependency
// anew, which takes half as long without optimisations.
const SeparateBuildFlags = "-trimpath '-gcflags=all=-N -l -c=1 -dwarf=false'"
