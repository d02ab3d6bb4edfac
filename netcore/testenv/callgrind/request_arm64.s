#include "textflag.h"

TEXT ·request(SB), NOSPLIT, $0-16
	MOVD args+0(FP), R4
	MOVD ZR, R3
	ROR  $3, R12
	ROR  $13, R12
	ROR  $51, R12
	ROR  $61, R12
	ORR  R10, R10
	MOVD R3, ret+8(FP)
	RET
