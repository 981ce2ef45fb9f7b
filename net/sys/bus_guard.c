/* Turns a SIGBUS inside a given range into a return value. */
#include "net/sys/bus_guard.h"

#include <pthread.h>
#include <setjmp.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdint.h>

struct guard {
    struct bytes mapped;
    sigjmp_buf resume;
};

static thread_local struct guard *volatile current;
static pthread_once_t install_once = PTHREAD_ONCE_INIT;
static struct sigaction replaced;
static bool is_installed;

/* The signal mask is restored here, because saving it in sigsetjmp() would cost a system call in every use. */
static void on_bus_error(int number, siginfo_t *info, void *context)
{
    const ucontext_t *interrupted = context;
    struct guard *g = current;
    bool is_fault = info->si_code > 0; /* a signal from a process has no address */

    if (g != NULL && is_fault && (uintptr_t)info->si_addr - (uintptr_t)g->mapped.p < g->mapped.n) {
        (void)pthread_sigmask(SIG_SETMASK, &interrupted->uc_sigmask, NULL);
        siglongjmp(g->resume, 1);
    }
    (void)sigaction(number, &replaced, NULL);
    (void)raise(number);
}

static void install(void)
{
    const struct sigaction action = {.sa_sigaction = on_bus_error, .sa_flags = SA_SIGINFO};

    is_installed = sigaction(SIGBUS, &action, &replaced) == 0;
}

bool bus_guard_call(struct bytes mapped, bus_guard_fn *inspect, const void *arg)
{
    struct guard guard = {.mapped = mapped};

    pthread_once(&install_once, install);
    if (!is_installed)
        return false;
    if (sigsetjmp(guard.resume, 0) != 0) {
        current = NULL;
        return false;
    }
    current = &guard;
    atomic_signal_fence(memory_order_seq_cst);
    bool result = inspect(mapped, arg);

    atomic_signal_fence(memory_order_seq_cst);
    current = NULL;
    return result;
}
