/* One handler for both signals. */
#include "bench/load/interrupt.h"

#include <errno.h>
#include <signal.h>
#include <stddef.h>
#include <stdint.h>

#include "needle/check.h"
#include "net/sys/clock.h"

#define AGAIN_MS 1000u /* before that it is the same one */

/* All atomic: the handler may come between any two lines. */
static void (*stop_fn)(void *arg);
static void *stop_arg;
static uint64_t came_ms; /* 0 = none came */

static void on_signal(int number)
{
    int saved = errno;
    uint64_t now_ms = clock_mono_ms(), first_ms = __atomic_load_n(&came_ms, __ATOMIC_RELAXED);
    void (*stop)(void *arg) = __atomic_load_n(&stop_fn, __ATOMIC_ACQUIRE);

    if (first_ms != 0 && now_ms - first_ms >= AGAIN_MS) {
        signal(number, SIG_DFL);
        raise(number);
    } else if (first_ms == 0) {
        __atomic_store_n(&came_ms, now_ms | 1, __ATOMIC_RELAXED);
        if (stop != NULL)
            stop(__atomic_load_n(&stop_arg, __ATOMIC_RELAXED));
    }
    errno = saved;
}

void interrupt_catch(void (*stop)(void *arg), void *arg)
{
    static const int numbers[] = {SIGINT, SIGTERM};
    struct sigaction sa = {.sa_handler = on_signal, .sa_flags = SA_RESTART}, before;

    __atomic_store_n(&stop_fn, NULL, __ATOMIC_RELEASE);
    __atomic_store_n(&stop_arg, arg, __ATOMIC_RELAXED);
    __atomic_store_n(&stop_fn, stop, __ATOMIC_RELEASE);
    /* What whoever started this program ignores stays ignored. */
    for (size_t i = 0; i < ARRAY_LEN(numbers); i++)
        if (sigaction(numbers[i], NULL, &before) == 0 && before.sa_handler != SIG_IGN)
            sigaction(numbers[i], &sa, NULL);
    if (stop != NULL && interrupt_came()) /* before there was anything to stop */
        stop(arg);
}

bool interrupt_came(void)
{
    return __atomic_load_n(&came_ms, __ATOMIC_RELAXED) != 0;
}
