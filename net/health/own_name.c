/* Resolves the node's name at the start, and words the finding. */
#include "net/health/own_name.h"

#include <stdatomic.h>
#include <stdio.h>

#include "net/sys/guarded_call.h"
#include "net/sys/log.h"

/* The fault comes from /etc/hosts, which is read at once.  The start does not wait for a name server. */
#define WAIT_MS 50u

static struct {
    char name[ADDR_HOST_MAX + 1], bind[ADDR_HOST_MAX + 1], server[ADDR_TEXT_MAX];
} own;
static struct finding note;
static atomic_bool has_note; /* `note` no longer changes */

static int is_not_loopback(struct bytes address, void *)
{
    char text[ADDR_HOST_MAX + 1];

    snprintf(text, sizeof text, "%.*s", BYTES_SHOWN(address, ADDR_HOST_MAX));
    return !addr_text_is_loopback(text);
}

static void examine(void *)
{
    const char *name = own.name, *bind = own.bind;
    struct addr a = {0};

    snprintf(a.host, sizeof a.host, "%s", name);
    if (addr_look_up(&a) != 0 || addr_list_each(bytes_str(a.host), is_not_loopback, NULL) != 0)
        return;
    note = finding_of(FINDING_UNREACHABLE, SEVERITY_FINE, own.server);
    finding_say(note.what, "The name %s resolves to the loopback address %s on that node itself.", name, a.host);
    if (strcmp(bind, name) == 0 || addr_text_is_loopback(bind))
        finding_say(note.what, "It listens only on loopback, so other machines cannot reach it.");
    else
        finding_say(note.what, "It listens at %s, so it cannot reach its own servers.", bind);
    finding_say(note.advice, "Give %s its network address in /etc/hosts there, or set -ip.bind=0.0.0.0. Then restart dfs.", name);
    log_warning("%s %s", note.what, note.advice);
    atomic_store(&has_note, true);
}

void own_name_examine(const char *name, const char *bind, const char *server)
{
    if (addr_text_is_loopback(name) || addr_text_is_any(bind))
        return;
    snprintf(own.name, sizeof own.name, "%s", name);
    snprintf(own.bind, sizeof own.bind, "%s", bind);
    snprintf(own.server, sizeof own.server, "%s", server);
    (void)guarded_call_run(&(struct guarded_call){.subject = name, .timeout_ms = WAIT_MS, .run = examine});
}

void own_name_check(struct findings *out)
{
    if (atomic_load(&has_note) && findings_find(out, note.kind, note.server) == NULL)
        findings_add(out, &note);
}
