/* MD5 of several streams at once.  One stream cannot use vector instructions, because each step needs the result of the one before,
 * but eight streams fill the lanes of an AVX2 register.  Pure; any thread. */
#ifndef DFS_GATEWAY_S3_DATA_MD5_LANES_H
#define DFS_GATEWAY_S3_DATA_MD5_LANES_H

#include "net/md5.h"

#define MD5_LANES 8u
#define MD5_LANES_MIN 3u /* fewer streams gain too little */

/* Whether this processor has the instructions. */
bool md5_has_lanes(void);
/* Has the effect of md5_update(states[i], bytes_of(in[i], n)) for each of at most MD5_LANES streams, on any processor. */
void md5_update_lanes(struct md5 *const *states, const char *const *in, uint32_t count, size_t n);

#endif
