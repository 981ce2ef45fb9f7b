/* Notes a signal in a handler, and raises it again later. */
#include "cli/files/interrupt.h"

#include <signal.h>
#include <stddef.h>

#include "needle/check.h"

static const int signals[] = {SIGINT, SIGTERM, SIGHUP};
static struct sigaction previous[ARRAY_LEN(signals)];
static volatile sig_atomic_t noted;

static void note(int signal_number)
{
    noted = signal_number;
}

void interrupt_defer(void)
{
    struct sigaction once = {.sa_handler = note, .sa_flags = (int)(SA_RESETHAND | SA_RESTART)};

    for (size_t i = 0; i < ARRAY_LEN(signals); i++)
        if (sigaction(signals[i], NULL, &previous[i]) == 0 && previous[i].sa_handler != SIG_IGN)
            (void)sigaction(signals[i], &once, NULL);
}

bool interrupt_is_pending(void)
{
    return noted != 0;
}

void interrupt_resume(void)
{
    for (size_t i = 0; i < ARRAY_LEN(signals); i++)
        (void)sigaction(signals[i], &previous[i], NULL);
    if (noted != 0)
        (void)raise(noted);
}
