/* Reports warnings and errors from opening a volume, in the log and as the volume's reason in /status. */
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "net/sys/log.h"
#include "volume/engine/open/volume_load.h"

void load_remark(struct load *l, bool damaged, const char *fmt, ...)
{
    char text[sizeof l->reason];
    va_list ap;

    va_start(ap, fmt);
    (void)vsnprintf(text, sizeof text, fmt, ap);
    va_end(ap);
    log_warning("volume %" PRIu32 ": %s", l->v->id, text);
    /* A warning about damage replaces one about a repair. */
    if (l->reason[0] == '\0' || (damaged && !l->damaged))
        memcpy(l->reason, text, sizeof text);
    l->damaged |= damaged;
}

int load_broken(struct load *l, int rc, const char *fmt, ...)
{
    va_list ap;

    va_start(ap, fmt);
    (void)vsnprintf(l->why, sizeof l->why, fmt, ap);
    va_end(ap);
    return rc;
}
