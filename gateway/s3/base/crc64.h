/* CRC-64/NVME, which ISA-L 2.30 lacks.  Pure; any thread. */
#ifndef DFS_GATEWAY_S3_BASE_CRC64_H
#define DFS_GATEWAY_S3_BASE_CRC64_H

#include <stdint.h>

#include "needle/bytes.h"

#define CRC64_NVME_POLYNOMIAL UINT64_C(0x9a6c9329ac4bc9b5) /* reflected */

/* Continues `crc`, which is 0 at the start, over more bytes. */
uint64_t crc64_nvme(uint64_t crc, struct bytes in);
/* The same with tables, as on a processor without carry-less multiplication. */
uint64_t crc64_nvme_portable(uint64_t crc, struct bytes in);

/* Returns value * x^exponent modulo the polynomial of a reflected CRC of `width` bits, at most 64. */
uint64_t crc_shift(uint64_t value, uint64_t exponent, uint64_t polynomial, unsigned width);

#endif
