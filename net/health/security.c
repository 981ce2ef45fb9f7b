/* Turns the warnings of net/auth/security_notes.h into a finding.  One for each server, so that they cannot fill the list. */
#include "net/health/security.h"

#include "net/auth/gate.h"
#include "net/auth/security_notes.h"

void security_say_obstacle(struct finding *f, const char *obstacle)
{
    f->severity = SEVERITY_AT_RISK;
    finding_say(f->what, "%s would not return after a restart: %s.", f->server, obstacle);
    finding_say(f->advice, "Correct those files, or their owner. If the change is meant, send the process SIGHUP.");
}

void security_check(const char *server, struct findings *out)
{
    struct finding f = finding_of(FINDING_SECURITY, SEVERITY_FINE, server);
    struct security_notes notes;
    char obstacle[SECURITY_NOTE_BYTES];

    security_notes_current(&notes);
    security_obstacle_current(obstacle);
    bool is_fine = notes.count == 0 && !gate_has_optional_key() && obstacle[0] == '\0';

    if (is_fine || findings_find(out, FINDING_SECURITY, server) != NULL)
        return;
    if (obstacle[0] != '\0')
        security_say_obstacle(&f, obstacle);
    if (gate_has_optional_key()) {
        finding_say(f.what, "A key of %s is optional, so requests without it are accepted.", server);
        finding_say(f.advice, "Once every node and client has the key, remove `optional` from security.toml and send SIGHUP.");
    }
    if (notes.count > 0) {
        finding_say(f.what, "The security settings of %s have %u warning%s.", server, notes.count, notes.count == 1 ? "" : "s");
        for (uint32_t i = 0; i < notes.count; i++)
            finding_say(f.what, "(%u) %s.", i + 1, notes.list[i]);
        finding_say(f.advice, "The server's log lists them all. With -strictSecurity, they prevent the server from starting.");
    }
    findings_add(out, &f);
}
