/* Growth of arrays on the heap, and insertion and removal that keep their order.  Any thread. */
#ifndef DFS_NEEDLE_ARRAY_H
#define DFS_NEEDLE_ARRAY_H

#include <stdlib.h>
#include <string.h>

#include "needle/bytes.h"
#include "needle/check.h"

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

/* Inserts `value` before element `at`, which may equal `count`, and increments `count`.  The caller has made room.
 * `array` and `count` are lvalues without side effects. */
#define ARRAY_INSERT(array, count, at, value)                                                           \
    do {                                                                                                \
        size_t at_ = (at);                                                                              \
        __typeof__(*(array)) value_ = (value);                                                          \
                                                                                                        \
        CHECK(at_ <= (size_t)(count));                                                                  \
        memmove((array) + at_ + 1, (array) + at_, ((count) - at_) * sizeof(__typeof__(*(array))));      \
        (array)[at_] = value_;                                                                          \
        (count)++;                                                                                      \
    } while (0)

/* Removes element `at`, and decrements `count`.  `array` and `count` are lvalues without side effects. */
#define ARRAY_REMOVE(array, count, at)                                                                  \
    do {                                                                                                \
        size_t at_ = (at);                                                                              \
                                                                                                        \
        CHECK(at_ < (size_t)(count));                                                                   \
        (count)--;                                                                                      \
        memmove((array) + at_, (array) + at_ + 1, ((count) - at_) * sizeof(__typeof__(*(array))));      \
    } while (0)

#endif
