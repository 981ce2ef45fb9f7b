/* Resolves the node's name at the start, and words the finding. */
#include "net/health/own_name.h"

#include <stdio.h>

#include "net/sys/log.h"

static struct finding note; /* `what` is empty if the name is in order */

static int is_not_loopback(struct bytes address, void *arg)
{
    char text[ADDR_HOST_MAX + 1];

    (void)arg;
    snprintf(text, sizeof text, "%.*s", BYTES_SHOWN(address, ADDR_HOST_MAX));
    return !addr_text_is_loopback(text);
}

void own_name_examine(const char *name, const char *bind, const char *server)
{
    struct addr a = {0};

    if (addr_text_is_loopback(name) || addr_text_is_any(bind))
        return;
    snprintf(a.host, sizeof a.host, "%s", name);
    if (addr_look_up(&a) != 0 || addr_list_each(bytes_str(a.host), is_not_loopback, NULL) != 0)
        return;
    note = finding_of(FINDING_UNREACHABLE, SEVERITY_FINE, server);
    finding_say(note.what, "The name %s resolves to the loopback address %s on that node itself.", name, a.host);
    if (strcmp(bind, name) == 0 || addr_text_is_loopback(bind))
        finding_say(note.what, "It listens only on loopback, so other machines cannot reach it.");
    else
        finding_say(note.what, "It listens at %s, so it cannot reach its own servers.", bind);
    finding_say(note.advice, "Give %s its network address in /etc/hosts there, or set -ip.bind=0.0.0.0. Then restart dfs.", name);
    log_warning("%s %s", note.what, note.advice);
}

void own_name_check(struct findings *out)
{
    if (note.what[0] != '\0' && findings_find(out, note.kind, note.server) == NULL)
        findings_add(out, &note);
}
