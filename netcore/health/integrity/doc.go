// Package integrity holds the rules for comparing and repairing the replicas of a partition. It is
// pure: the meta leader, the replica servers and the simulators run the same code.
//
// A Builder reduces the records of a replica to a digest of fixed size. Compare finds the members
// that disagree with the majority, and Narrow and DifferingKeys lead from there to the keys. Repair
// decides what happens to a group with a corrupt or outvoted member.
package integrity
