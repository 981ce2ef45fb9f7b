/* Keeps the name of the site, and warns if the cluster does not know it. */
#include "net/site.h"

#include <stdatomic.h>
#include <stdio.h>
#include <string.h>

#include "net/sys/log.h"
#include "net/text/ascii.h"

static char own[LABEL_MAX + 1];
static atomic_bool has_warned;

void site_set(const char *name)
{
    label_text(bytes_str(name), own, sizeof own);
}

const char *site_name(void)
{
    return own;
}

bool site_is_set(void)
{
    return own[0] != '\0';
}

bool site_is_near(const char *data_center)
{
    return site_is_set() && data_center != NULL && strcmp(data_center, own) == 0;
}

void site_list_add(char list[SITE_LIST_MAX], const char *name)
{
    struct bytes rest = bytes_str(list);
    size_t n = rest.n;

    if (name[0] == '\0' || n + strlen(", ") + strlen(name) >= SITE_LIST_MAX)
        return;
    for (struct bytes listed; bytes_split(&rest, ',', &listed);)
        if (bytes_eq(bytes_trim(listed), bytes_str(name)))
            return;
    snprintf(list + n, SITE_LIST_MAX - n, "%s%s", n != 0 ? ", " : "", name);
}

void site_warn_unknown(const char *kind, struct bytes known)
{
    char shown[SITE_LIST_MAX];

    if (atomic_exchange(&has_warned, true))
        return;
    label_text(known, shown, sizeof shown);
    log_warning("-dataCenter names the unknown data center '%s', where no %s runs, so none is preferred; known: %s", own, kind,
                shown);
}

bool site_has_warned(void)
{
    return atomic_load(&has_warned);
}
