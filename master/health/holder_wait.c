/* Words the reason in a holder's report. */
#include "master/health/holder_wait.h"

#include <string.h>

#include "net/text/reporter.h"
#include "net/wire_phrases.h"

/* A report arrives only with a renewal that the leader grants, so its complaint about the lease is outdated on arrival. */
void holder_wait_say(const char *subject, const char *holder, const struct journal_report *report, struct finding *f)
{
    int why_length = (int)strlen(report->waiting);

    why_length -= why_length > 0 && report->waiting[why_length - 1] == '.';
    finding_say(f->what, "%s has been waiting for %s at %.100s%s%.*s.", subject, phrase_span(report->waiting_ms / 1000).text,
                holder, why_length > 0 ? ": " : "", why_length, report->waiting);
    if (strncmp(report->waiting, WIRE_NOT_RENEWED, strlen(WIRE_NOT_RENEWED)) == 0)
        finding_say(f->what, "The leader has granted a renewal since. Earlier calls to a leader, or their responses, were lost or "
                             "late, which need not be the fault of that gateway.");
}
