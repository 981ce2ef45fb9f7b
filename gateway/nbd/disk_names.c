/* Validates, formats and parses the names of disks, snapshots and pins. */
#include "gateway/nbd/disk_names.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/journal/holder_id.h"

#define CLEANER_LEASE_MS 5000u /* the longest that a client waits for the disk */

#define ALPHANUMERIC "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
#define CLONE_PREFIX "clone:"
#define ID_DIGITS 16u

/* Copies the name at the start of the text, and returns what follows it; NULL if there is no valid name. */
static const char *take_name(const char *text, char out[JOURNAL_NAME_MAX])
{
    size_t n = strspn(text, ALPHANUMERIC "._-");

    if (strspn(text, ALPHANUMERIC) == 0 || n > DISK_NAME_BYTES_MAX)
        return NULL;
    memcpy(out, text, n);
    out[n] = '\0';
    return text + n;
}

bool disk_name_parse(const char *text, struct disk_name *out)
{
    const char *rest = take_name(text, out->disk);

    out->snapshot[0] = '\0';
    if (rest != NULL && rest[0] == '@')
        rest = take_name(rest + 1, out->snapshot);
    return rest != NULL && rest[0] == '\0';
}

void clone_pin_format(uint64_t clone_id, char out[JOURNAL_NAME_MAX])
{
    snprintf(out, JOURNAL_NAME_MAX, CLONE_PREFIX "%016" PRIx64, clone_id);
}

bool clone_pin_parse(const char *pin, uint64_t *clone_id)
{
    const size_t prefix = strlen(CLONE_PREFIX);

    if (strlen(pin) != prefix + ID_DIGITS || strncmp(pin, CLONE_PREFIX, prefix) != 0 ||
        strspn(pin + prefix, "0123456789abcdef") != ID_DIGITS)
        return false;
    *clone_id = strtoull(pin + prefix, NULL, 16);
    return true;
}

struct journal_client cleaner_client(const struct journal_client *gateway)
{
    struct journal_client client = *gateway;

    client.holder = holder_id_random();
    client.lease_ms = (uint32_t)min_u64(client.lease_ms, CLEANER_LEASE_MS);
    snprintf(client.address, sizeof client.address, CLEANER_ADDRESS_PREFIX "%.*s",
             (int)(sizeof client.address - sizeof CLEANER_ADDRESS_PREFIX), gateway->address);
    return client;
}
