/* CRC-32C of several runs of bytes at once, for data that is not in the CPU's cache.  One core reads memory faster from several
 * places than from one.  Pure; any thread. */
#ifndef DFS_NEEDLE_CRC_STREAMS_H
#define DFS_NEEDLE_CRC_STREAMS_H

#include <stddef.h>
#include <stdint.h>

#define CRC_STREAMS 4u

/* `p` has CRC_STREAMS runs of run_bytes each, one after the other.  Continues crcs[i] over run i, as crc32c() would. */
void crc32c_streams(uint32_t crcs[CRC_STREAMS], const char *p, size_t run_bytes);

#endif
