#include "storage/snapshot/crc32c.h"

#include <sys/auxv.h>

#include "base/bytes.h"

/* The reflected polynomial 0x82f63b78, four bits at a time: table[i] is i after four steps. */
static uint32_t crc_by_table(uint32_t crc, struct slice bytes)
{
    static const uint32_t table[16] = {
        0x00000000, 0x105ec76f, 0x20bd8ede, 0x30e349b1, 0x417b1dbc, 0x5125dad3,
        0x61c69362, 0x7198540d, 0x82f63b78, 0x92a8fc17, 0xa24bb5a6, 0xb21572c9,
        0xc38d26c4, 0xd3d3e1ab, 0xe330a81a, 0xf36e6f75,
    };
    for (size_t i = 0; i < bytes.size; i++) {
        crc ^= bytes.data[i];
        crc = crc >> 4 ^ table[crc & 15];
        crc = crc >> 4 ^ table[crc & 15];
    }
    return crc;
}

#if defined(__x86_64__)

static bool has_instruction(void)
{
    return __builtin_cpu_supports("sse4.2");
}

__attribute__((target("sse4.2"))) static uint32_t crc_by_instruction(uint32_t crc,
                                                                     struct slice bytes)
{
    uint64_t wide = crc;
    size_t i = 0;
    for (; i + 8 <= bytes.size; i += 8)
        wide = __builtin_ia32_crc32di(wide, get_le64(bytes.data + i));
    crc = (uint32_t)wide;
    for (; i < bytes.size; i++)
        crc = __builtin_ia32_crc32qi(crc, bytes.data[i]);
    return crc;
}

#elif defined(__aarch64__)

/* The instruction is optional before ARMv8.1. */
static bool has_instruction(void)
{
    return (getauxval(AT_HWCAP) & HWCAP_CRC32) != 0;
}

/* In assembly, because gcc and clang enable the intrinsics for one function in different ways. */
static uint32_t crc_by_instruction(uint32_t crc, struct slice bytes)
{
    size_t i = 0;
    for (; i + 8 <= bytes.size; i += 8)
        __asm__(".arch_extension crc\ncrc32cx %w0, %w0, %x1"
                : "+r"(crc)
                : "r"(get_le64(bytes.data + i)));
    for (; i < bytes.size; i++)
        __asm__(".arch_extension crc\ncrc32cb %w0, %w0, %w1" : "+r"(crc) : "r"(bytes.data[i]));
    return crc;
}

#endif

uint32_t crc32c(uint32_t crc, struct slice bytes)
{
#if defined(__x86_64__) || defined(__aarch64__)
    if (has_instruction())
        return ~crc_by_instruction(~crc, bytes);
#endif
    return ~crc_by_table(~crc, bytes);
}
