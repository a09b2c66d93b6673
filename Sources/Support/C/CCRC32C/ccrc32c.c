// CRC-32C with the instructions of x86-64 (SSE 4.2) and arm64, which Swift cannot emit. On x86-64
// one takes three cycles for eight bytes, and the tables in DurableLog/CRC32C.swift about fifteen.
// Each instruction depends on the previous result, so longer inputs are processed as three
// interleaved rows, which takes one cycle. A CRC is linear, so the rows are combined by shifting
// each row's CRC over the next row.

#include "ccrc32c.h"

#if defined(__x86_64__)

#include <cpuid.h>
#include <nmmintrin.h>

#define WITH_INSTRUCTIONS __attribute__((target("sse4.2")))
#define extend_by_word _mm_crc32_u64
#define extend_by_byte _mm_crc32_u8

static bool has_instructions(void) {
    unsigned int a, b, c = 0, d;
    return __get_cpuid(1, &a, &b, &c, &d) && (c & bit_SSE4_2);
}

#elif defined(__aarch64__) && defined(__linux__)

#include <arm_acle.h>
#include <sys/auxv.h>

#define WITH_INSTRUCTIONS __attribute__((target("+crc")))
#define extend_by_word(crc, word) __crc32cd((uint32_t)(crc), word)
#define extend_by_byte __crc32cb

// They are optional in ARMv8.0.
static bool has_instructions(void) { return getauxval(AT_HWCAP) & HWCAP_CRC32; }

#endif

#ifdef WITH_INSTRUCTIONS

#include <string.h>

// The length of a row in bytes.
enum { row = 512 };

// For each byte of a CRC, its contribution after a row of zeros.
static uint32_t shifted[4][256];

WITH_INSTRUCTIONS
static void fill_table(void) {
    for (int place = 0; place < 4; place++) {
        for (uint32_t byte = 0; byte < 256; byte++) {
            uint64_t crc = byte << (8 * place);
            for (int word = 0; word < row / 8; word++) crc = extend_by_word(crc, 0);
            shifted[place][byte] = (uint32_t)crc;
        }
    }
}

static uint32_t shift(uint32_t crc) {
    return shifted[0][crc & 0xff] ^ shifted[1][crc >> 8 & 0xff] ^ shifted[2][crc >> 16 & 0xff]
        ^ shifted[3][crc >> 24];
}

static uint64_t word_at(const unsigned char *bytes) {
    uint64_t word;
    memcpy(&word, bytes, 8);
    return word;
}

bool martlet_crc32c_prepare(void) {
    if (!has_instructions()) return false;
    fill_table();
    return true;
}

WITH_INSTRUCTIONS
uint32_t martlet_crc32c_extend(uint32_t checksum, const void *bytes, size_t count) {
    const unsigned char *next = bytes;
    uint64_t crc = ~checksum;
    for (; count >= 3 * row; count -= 3 * row, next += 3 * row) {
        uint64_t second = 0, third = 0;
        for (int offset = 0; offset < row; offset += 8) {
            crc = extend_by_word(crc, word_at(next + offset));
            second = extend_by_word(second, word_at(next + row + offset));
            third = extend_by_word(third, word_at(next + 2 * row + offset));
        }
        crc = shift(shift((uint32_t)crc) ^ (uint32_t)second) ^ third;
    }
    for (; count >= 8; count -= 8, next += 8) crc = extend_by_word(crc, word_at(next));
    for (; count > 0; count--, next++) crc = extend_by_byte((uint32_t)crc, *next);
    return ~(uint32_t)crc;
}

#else

bool martlet_crc32c_prepare(void) { return false; }

uint32_t martlet_crc32c_extend(uint32_t checksum, const void *bytes, size_t count) {
    (void)bytes;
    (void)count;
    return checksum;
}

#endif
