/* The units are powers of 1024, in either case. */
#include "conf/size.h"

#include <string.h>
#include <strings.h>

#include "needle/check.h"
#include "net/text/ascii.h"

bool size_parse_bytes(const char *text, uint64_t *out)
{
    static const struct {
        const char *unit;
        unsigned shift;
    } units[] = {{"", 0}, {"b", 0}, {"k", 10}, {"kb", 10}, {"kib", 10}, {"m", 20}, {"mb", 20},
                 {"mib", 20}, {"g", 30}, {"gb", 30}, {"gib", 30}, {"t", 40}, {"tb", 40}, {"tib", 40}};
    size_t n = strspn(text, "0123456789");
    uint64_t v;

    if (!bytes_u64(bytes_of(text, n), &v))
        return false;
    for (size_t i = 0; i < ARRAY_LEN(units); i++) {
        if (strcasecmp(text + n, units[i].unit) == 0 && v <= UINT64_MAX >> units[i].shift) {
            *out = v << units[i].shift;
            return true;
        }
    }
    return false;
}
