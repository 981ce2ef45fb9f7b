#include "net/health/certificate.h"

#include "net/tls/setup.h"

void certificate_examine(const char *server, uint64_t now_s, struct findings *out)
{
    struct finding f = finding_of(FINDING_CERTIFICATE, SEVERITY_AT_RISK, server);
    int64_t at_s = 0;
    const char *setting = tls_expires_soon(&at_s);

    if (setting == NULL)
        return;
    if (at_s > (int64_t)now_s)
        finding_say(f.what, "The certificate of %s (%s) expires in %s, at %s.", server, setting,
                    phrase_span((uint64_t)at_s - now_s).text, phrase_time((uint64_t)at_s).text);
    else
        finding_say(f.what, "The certificate of %s (%s) has expired: new connections fail.", server, setting);
    finding_say(f.advice, "Make a new one (dfs cert HOST), put it in the old one's place, and send the server SIGHUP.");
    findings_add(out, &f);
}
