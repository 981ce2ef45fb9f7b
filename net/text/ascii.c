/* The ASCII helpers that are not inlined. */
#include "net/text/ascii.h"

bool ascii_ieq_long(const char *a, const char *b, size_t length)
{
    size_t i = 0;
    /* The compiler vectorizes the inner loop.  A client can make us compare each of a hundred long names with all the others. */
    for (; length - i >= ASCII_BLOCK; i += ASCII_BLOCK) {
        uint8_t differs = 0;
        for (size_t k = 0; k < ASCII_BLOCK; k++)
            differs |= (uint8_t)(ascii_lower(a[i + k]) ^ ascii_lower(b[i + k]));
        if (differs != 0)
            return false;
    }
    for (; i < length; i++)
        if (ascii_lower(a[i]) != ascii_lower(b[i]))
            return false;
    return true;
}
