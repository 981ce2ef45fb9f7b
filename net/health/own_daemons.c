/* Keeps the addresses of this process's daemons, and writes and reads them as a part of a health report. */
#include "net/health/own_daemons.h"

#include <jansson.h>
#include <stdio.h>

#include "net/text/jsonw.h"

#define REPORT_KEY "Daemons"

static const char *const keys[OWN_DAEMONS] = {[OWN_MASTER] = "Master", [OWN_S3] = "S3", [OWN_FS] = "Fs", [OWN_NBD] = "Nbd"};

static char own_addresses[OWN_DAEMONS][ADDR_TEXT_MAX];

void own_daemons_add(enum own_daemon daemon, const char *address)
{
    (void)snprintf(own_addresses[daemon], ADDR_TEXT_MAX, "%s", address);
}

const char *own_daemons_address(enum own_daemon daemon)
{
    return own_addresses[daemon];
}

void own_daemons_json(struct jsonw *w)
{
    jsonw_put_object(w, REPORT_KEY);
    for (size_t i = 0; i < OWN_DAEMONS; i++)
        if (own_addresses[i][0] != '\0')
            jsonw_put_str(w, keys[i], own_addresses[i]);
    jsonw_object_end(w);
}

void own_daemons_take(const json_t *report, struct own_daemons *out)
{
    const json_t *daemons = json_object_get(report, REPORT_KEY);

    out->is_known = json_is_object(daemons);
    for (size_t i = 0; i < OWN_DAEMONS; i++) {
        const char *address = json_string_value(json_object_get(daemons, keys[i]));

        (void)snprintf(out->addresses[i], ADDR_TEXT_MAX, "%s", address != NULL ? address : "");
    }
}
