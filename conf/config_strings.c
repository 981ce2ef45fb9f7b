/* Stores the strings that the options of a configuration point to. */
#include <sodium.h>
#include <stdlib.h>
#include <string.h>

#include "conf/config.h"
#include "needle/array.h"
#include "net/address_forms.h"

const char *config_keep(struct config *c, const char *text, size_t n)
{
    char *copy;

    if (!ARRAY_RESERVE(c->owned, c->owned_cap, c->owned_count + 1))
        return NULL;
    copy = strndup(text, n);
    if (copy != NULL)
        c->owned[c->owned_count++] = copy;
    return copy;
}

const char *config_keep_addresses(struct config *c, const char *list, uint16_t default_port)
{
    char *complete = address_list_complete(list, default_port);
    const char *kept = complete != NULL ? config_keep(c, complete, strlen(complete)) : NULL;

    free(complete);
    c->names_https |= address_list_has_https(list);
    return kept;
}

const char *config_keep_secret(struct config *c, const char *text)
{
    size_t n = strlen(text) + 1;

    if (text[0] == '\0')
        return "";
    sodium_free(c->secret);
    c->secret = sodium_init() != -1 ? sodium_malloc(n) : NULL;
    return c->secret != NULL ? memcpy(c->secret, text, n) : NULL;
}
