/* Reports a certificate that expires soon or has expired. */
#include "net/health/certificate.h"

#include "net/sys/log.h"
#include "net/tls/setup.h"

#define LOG_EVERY_MS 3600000u

void certificate_check(const char *server, uint64_t now_s, struct findings *out)
{
    static struct log_gate log_rate;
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
    f.faults = at_s > (int64_t)now_s ? 0 : FAULT_EXPIRED;
    finding_say(f.advice, CERTIFICATE_ADVICE);
    findings_add(out, &f);
    if (log_every(&log_rate, LOG_EVERY_MS, NULL))
        log_warning("%s", f.what);
}
