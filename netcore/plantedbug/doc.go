// Package plantedbug is the switch for deliberate bugs, which tests plant to prove that their
// checkers would notice them. Each package declares its own bugs as constants of a type Bug.
//
// Bugs exist only with the build tag pacbugs. In other builds, the compiler removes the code that
// depends on one.
package plantedbug
