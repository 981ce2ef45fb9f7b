/* Growth of arrays on the heap.  Any thread. */
#ifndef DFS_NEEDLE_ARRAY_H
#define DFS_NEEDLE_ARRAY_H

#include <stdlib.h>

#include "needle/bytes.h"

/* Makes room for `count` elements in `array`, which has room for `cap`; an empty array is NULL with cap 0.  If it must grow, the
 * capacity at least doubles, the elements may move, and the new ones are not initialised.  Yields false, and changes nothing, if
 * memory runs out or the type of `cap` cannot hold the new capacity.  `array` and `cap` are lvalues without side effects. */
#define ARRAY_RESERVE(array, cap, count)                                                                                \
    ({                                                                                                                  \
        uint64_t need_ = (count), new_cap_ = max_u64(need_, 2 * (uint64_t)(cap));                                       \
        bool grows_ = need_ > (cap) && new_cap_ == (__typeof__(cap))new_cap_;                                           \
        void *grown_ = grows_ ? reallocarray((array), new_cap_, sizeof(__typeof__(*(array)))) : NULL;                   \
                                                                                                                        \
        if (grown_ != NULL) {                                                                                           \
            (array) = grown_;                                                                                           \
            (cap) = (__typeof__(cap))new_cap_;                                                                          \
        }                                                                                                               \
        grown_ != NULL || need_ <= (cap);                                                                               \
    })

#endif
