//go:build !purego

#include "textflag.h"

// func productsAVX2(a, b *float32, n int, sums *[3]partialSums)
TEXT ·productsAVX2(SB), NOSPLIT, $0-32
	MOVQ a+0(FP), SI
	MOVQ b+8(FP), DI
	MOVQ n+16(FP), CX
	MOVQ sums+24(FP), DX
	VPXOR Y0, Y0, Y0
	VPXOR Y1, Y1, Y1
	VPXOR Y2, Y2, Y2
	VPXOR Y3, Y3, Y3
	VPXOR Y4, Y4, Y4
	VPXOR Y5, Y5, Y5
	XORQ AX, AX

loop:
	VCVTPS2PD (SI)(AX*4), Y6
	VCVTPS2PD 16(SI)(AX*4), Y7
	VCVTPS2PD (DI)(AX*4), Y8
	VCVTPS2PD 16(DI)(AX*4), Y9
	VFMADD231PD Y6, Y8, Y0
	VFMADD231PD Y7, Y9, Y1
	VFMADD231PD Y6, Y6, Y2
	VFMADD231PD Y7, Y7, Y3
	VFMADD231PD Y8, Y8, Y4
	VFMADD231PD Y9, Y9, Y5
	ADDQ $8, AX
	CMPQ AX, CX
	JLT  loop

	VMOVUPD Y0, (DX)
	VMOVUPD Y1, 32(DX)
	VMOVUPD Y2, 64(DX)
	VMOVUPD Y3, 96(DX)
	VMOVUPD Y4, 128(DX)
	VMOVUPD Y5, 160(DX)
	VZEROUPPER
	RET

// func squaresAVX2(a, b *float32, n int, sums *partialSums)
TEXT ·squaresAVX2(SB), NOSPLIT, $0-32
	MOVQ a+0(FP), SI
	MOVQ b+8(FP), DI
	MOVQ n+16(FP), CX
	MOVQ sums+24(FP), DX
	VPXOR Y0, Y0, Y0
	VPXOR Y1, Y1, Y1
	XORQ AX, AX

loop:
	VCVTPS2PD (SI)(AX*4), Y2
	VCVTPS2PD 16(SI)(AX*4), Y3
	VCVTPS2PD (DI)(AX*4), Y4
	VCVTPS2PD 16(DI)(AX*4), Y5
	VSUBPD Y4, Y2, Y2
	VSUBPD Y5, Y3, Y3
	VMULPD Y2, Y2, Y2
	VMULPD Y3, Y3, Y3
	VADDPD Y2, Y0, Y0
	VADDPD Y3, Y1, Y1
	ADDQ $8, AX
	CMPQ AX, CX
	JLT  loop

	VMOVUPD Y0, (DX)
	VMOVUPD Y1, 32(DX)
	VZEROUPPER
	RET

// ACCUMULATE adds the products of 16 codes and 16 elements of the query to the 8 lanes of sum.
#define ACCUMULATE(codes, query, sum) \
	VPMOVSXBW codes, Y5;     \
	VPMADDWD  query, Y5, Y5; \
	VPADDD    Y5, sum, sum

// func dotsAVX2(query *int16, tail *[block]int16, codes *int8, n, rows int, out *int32)
TEXT ·dotsAVX2(SB), NOSPLIT, $0-48
	MOVQ query+0(FP), SI
	MOVQ tail+8(FP), AX
	MOVQ codes+16(FP), DI
	MOVQ n+24(FP), CX
	MOVQ rows+32(FP), DX
	MOVQ out+40(FP), R8
	VMOVDQU (AX), Y6
	MOVQ CX, R9
	ANDQ $-16, R9 // the elements in whole blocks

fourRows:
	CMPQ DX, $4
	JLT  oneRow
	LEAQ (DI)(CX*1), R10
	LEAQ (DI)(CX*2), R11
	LEAQ (R10)(CX*2), R12
	LEAQ (DI)(CX*4), R13
	VPXOR Y0, Y0, Y0
	VPXOR Y1, Y1, Y1
	VPXOR Y2, Y2, Y2
	VPXOR Y3, Y3, Y3
	XORQ AX, AX

fourBlocks:
	// The hardware does not recognize four short interleaved streams. A prefetch cannot fault.
	PREFETCHT0 512(R13)(AX*4)
	VMOVDQU (SI)(AX*2), Y4
	ACCUMULATE((DI)(AX*1), Y4, Y0)
	ACCUMULATE((R10)(AX*1), Y4, Y1)
	ACCUMULATE((R11)(AX*1), Y4, Y2)
	ACCUMULATE((R12)(AX*1), Y4, Y3)
	ADDQ $16, AX
	CMPQ AX, R9
	JLT  fourBlocks

	CMPQ R9, CX
	JEQ  fourSums
	ACCUMULATE(-16(DI)(CX*1), Y6, Y0)
	ACCUMULATE(-16(R10)(CX*1), Y6, Y1)
	ACCUMULATE(-16(R11)(CX*1), Y6, Y2)
	ACCUMULATE(-16(R12)(CX*1), Y6, Y3)

fourSums:
	VPHADDD Y1, Y0, Y0
	VPHADDD Y3, Y2, Y2
	VPHADDD Y2, Y0, Y0
	VEXTRACTI128 $1, Y0, X1
	VPADDD X1, X0, X0
	VMOVDQU X0, (R8)
	MOVQ R13, DI
	ADDQ $16, R8
	SUBQ $4, DX
	JMP  fourRows

oneRow:
	TESTQ DX, DX
	JEQ   done
	VPXOR Y0, Y0, Y0
	XORQ  AX, AX

oneBlock:
	ACCUMULATE((DI)(AX*1), (SI)(AX*2), Y0)
	ADDQ $16, AX
	CMPQ AX, R9
	JLT  oneBlock

	ACCUMULATE(-16(DI)(CX*1), Y6, Y0)
	VEXTRACTI128 $1, Y0, X1
	VPADDD X1, X0, X0
	VPHADDD X0, X0, X0
	VPHADDD X0, X0, X0
	VMOVD X0, (R8)
	ADDQ CX, DI
	ADDQ $4, R8
	DECQ DX
	JMP  oneRow

done:
	VZEROUPPER
	RET

// func lookupsAVX2(tables, bits *uint8, columns, blocks int, out *uint16)
TEXT ·lookupsAVX2(SB), NOSPLIT, $0-40
	MOVQ bits+8(FP), DI
	MOVQ blocks+24(FP), DX
	MOVQ out+32(FP), R8
	VPCMPEQB Y7, Y7, Y7
	VPSRLW $8, Y7, Y7 // the low byte of each word
	VPSRLW $4, Y7, Y6
	VPACKUSWB Y6, Y6, Y6 // the low nibble of each byte

block:
	MOVQ tables+0(FP), SI
	MOVQ columns+16(FP), CX
	VPXOR Y0, Y0, Y0 // the sums of the even rows
	VPXOR Y1, Y1, Y1 // and of the odd ones

column:
	PREFETCHT0 1024(DI)
	VMOVDQU (DI), Y2
	VPSRLW $4, Y2, Y3
	VPAND Y6, Y2, Y2
	VPAND Y6, Y3, Y3
	VBROADCASTI128 (SI), Y4
	VBROADCASTI128 16(SI), Y5
	VPSHUFB Y2, Y4, Y2
	VPSHUFB Y3, Y5, Y3
	VPADDB Y3, Y2, Y2
	VPSRLW $8, Y2, Y3
	VPAND Y7, Y2, Y2
	VPADDW Y2, Y0, Y0
	VPADDW Y3, Y1, Y1
	ADDQ $32, DI
	ADDQ $32, SI
	DECQ CX
	JNE  column

	VPUNPCKLWD Y1, Y0, Y2
	VPUNPCKHWD Y1, Y0, Y3
	VPERM2I128 $0x20, Y3, Y2, Y0
	VPERM2I128 $0x31, Y3, Y2, Y1
	VMOVDQU Y0, (R8)
	VMOVDQU Y1, 32(R8)
	ADDQ $64, R8
	DECQ DX
	JNE  block

	VZEROUPPER
	RET

// func prefetch(start unsafe.Pointer, bytes uintptr)
TEXT ·prefetch(SB), NOSPLIT, $0-16
	MOVQ start+0(FP), SI
	MOVQ bytes+8(FP), DI
	ADDQ SI, DI
	ANDQ $-64, SI

line:
	PREFETCHT0 (SI)
	ADDQ $64, SI
	CMPQ SI, DI
	JCS  line
	RET
