/* Dates and judges tokens, sessions, links and certificates while several times are possible (net/clock/CLOCKS.md).  A
 * fresh credential works by any of them, and one that had expired before a jump back stays expired.  Any thread. */
#ifndef DFS_NET_CLOCK_CREDENTIAL_TIME_H
#define DFS_NET_CLOCK_CREDENTIAL_TIME_H

#include <stdint.h>

/* In Unix seconds.  Any values are accepted. */
struct credential_dates {
    uint64_t issued_s; /* 0 if it does not say */
    uint64_t expires_s;
    uint64_t doubt_s;      /* both dates may be this much too late */
    uint64_t usual_life_s; /* of such credentials, or 0 */
};

/* The dates of a new credential, by the latest possible time.  issued_s is 0 unless a clock has jumped. */
struct credential_dates credential_dates_for(uint64_t life_s);

/* The Unix time with which to compare the dates of a credential that any party may have issued.  It is now_s, the
 * caller's time, unless a clock has jumped. */
uint64_t credential_time_s(uint64_t now_s, struct credential_dates d);
/* Judges a credential whose dates are known to come from credential_dates_for(). */
bool credential_has_expired(struct credential_dates d);

#endif
