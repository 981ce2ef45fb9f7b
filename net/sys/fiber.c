/* Switches stacks with ucontext, and tells the sanitizers of each switch.  One timer begins, wakes and times out a fiber, so it
 * never continues inside the callback of an operation. */
#include "net/sys/fiber.h"

#include <stdlib.h>
#include <sys/mman.h>
#include <ucontext.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/sanitizers.h"

#if HAS_ASAN
#include <sanitizer/asan_interface.h>
#include <sanitizer/lsan_interface.h>
#endif
#if HAS_TSAN
#include <sanitizer/tsan_interface.h>
#endif

#define GUARD_BYTES   (256u << 10) /* whole pages on every processor, and too many for a frame to skip */
#define MAPPING_BYTES (GUARD_BYTES + FIBER_STACK_BYTES)

/* One side of a switch. */
struct context {
    ucontext_t registers;
    const void *stack; /* its lowest address; this and the rest are for the sanitizers */
    size_t stack_bytes;
    void *fake_stack, *tsan_fiber;
};

struct fiber_stack {
    char *mapping;
    struct context own, resumer;
    struct loop_timer timer;
    bool has_begun, is_suspended, is_cancelled, has_returned;
};

static thread_local struct fiber *current;

/* ---- the sanitizers ---- */

static void announce_stack(struct context *own)
{
    (void)own;
#if HAS_ASAN
    __lsan_register_root_region(own->stack, own->stack_bytes);
#endif
#if HAS_TSAN
    own->tsan_fiber = __tsan_create_fiber(0);
#endif
}

static void withdraw_stack(struct context *own)
{
    (void)own;
#if HAS_ASAN
    __lsan_unregister_root_region(own->stack, own->stack_bytes);
    __asan_unpoison_memory_region(own->stack, own->stack_bytes); /* its last frames have never returned */
#endif
#if HAS_TSAN
    __tsan_destroy_fiber(own->tsan_fiber);
#endif
}

static void announce_arrival(struct context *at, struct context *from)
{
    (void)at;
    (void)from;
#if HAS_ASAN
    __sanitizer_finish_switch_fiber(at->fake_stack, &from->stack, &from->stack_bytes);
#endif
}

/* ---- switching ---- */

/* Returns when `to` switches back, which it never does after the last switch.  swapcontext() is not used, because AddressSanitizer
 * replaces it with a function that prints a warning and forgets what it knows about the stack. */
static void switch_context(struct context *from, struct context *to, bool is_last)
{
    volatile bool has_left = false;

    (void)is_last;
    CHECK(getcontext(&from->registers) == 0);
    if (has_left) {
        announce_arrival(from, to);
        return;
    }
    has_left = true;
    to->registers.uc_sigmask = from->registers.uc_sigmask; /* it belongs to the thread */
#if HAS_ASAN
    __sanitizer_start_switch_fiber(is_last ? NULL : &from->fake_stack, to->stack, to->stack_bytes);
#endif
#if HAS_TSAN
    from->tsan_fiber = __tsan_get_current_fiber();
    __tsan_switch_to_fiber(to->tsan_fiber, 0);
#endif
    CHECK(setcontext(&to->registers) != -1);
}

static void enter(void)
{
    struct fiber *f = current;
    struct fiber_stack *s = f->stack;

    announce_arrival(&s->own, &s->resumer);
    f->run(f);
    s->has_returned = true;
    switch_context(&s->own, &s->resumer, true);
}

/* Runs the fiber until it waits or returns.  The caller may be another fiber. */
static void resume(struct fiber *f)
{
    struct fiber_stack *s = f->stack;
    struct fiber *outer = current;

    CHECK(s->is_suspended);
    s->is_suspended = false;
    s->has_begun = true;
    current = f;
    switch_context(&s->resumer, &s->own, false);
    current = outer;
}

/* ---- the life of a fiber ---- */

static void free_stack(struct fiber *f)
{
    struct fiber_stack *s = f->stack;

    f->stack = NULL;
    loop_timer_release(&s->timer);
    withdraw_stack(&s->own);
    munmap(s->mapping, MAPPING_BYTES);
    free(s);
}

static void on_timer(void *fiber)
{
    struct fiber *f = fiber;

    resume(f);
    if (!f->stack->has_returned)
        return;
    free_stack(f);
    if (f->done != NULL)
        f->done(f);
}

static char *map_stack(void)
{
    char *mapping = mmap(NULL, MAPPING_BYTES, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_STACK, -1, 0);

    if (mapping == MAP_FAILED)
        return NULL;
    if (mprotect(mapping + GUARD_BYTES, FIBER_STACK_BYTES, PROT_READ | PROT_WRITE) == 0)
        return mapping;
    munmap(mapping, MAPPING_BYTES);
    return NULL;
}

static void prepare_context(struct context *own, char *stack)
{
    own->stack = stack;
    own->stack_bytes = FIBER_STACK_BYTES;
    CHECK(getcontext(&own->registers) == 0);
    own->registers.uc_stack = (stack_t){.ss_sp = stack, .ss_size = FIBER_STACK_BYTES};
    makecontext(&own->registers, enter, 0);
    announce_stack(own);
}

int fiber_start(struct loop *loop, struct fiber *f)
{
    struct fiber_stack *s = calloc(1, sizeof *s);

    CHECK(f->stack == NULL);
    if (s == NULL || (s->mapping = map_stack()) == NULL) {
        free(s);
        return DFS_ENOMEM;
    }
    prepare_context(&s->own, s->mapping + GUARD_BYTES);
    s->is_suspended = true;
    f->stack = s;
    loop_timer_init(&s->timer, loop, on_timer, f);
    fiber_wake(f);
    return 0;
}

void fiber_cancel(struct fiber *f)
{
    if (f->stack == NULL)
        return;
    f->stack->is_cancelled = true;
    if (f->stack->has_begun)
        resume(f);
    free_stack(f);
}

bool fiber_is_running(const struct fiber *f)
{
    return f->stack != NULL;
}

struct fiber *fiber_current(void)
{
    return current;
}

bool fiber_is_cancelled(void)
{
    return current != NULL && current->stack->is_cancelled;
}

void fiber_suspend(uint64_t ms)
{
    struct fiber_stack *s = current->stack;

    if (s->is_cancelled)
        return;
    if (ms != FIBER_FOREVER)
        loop_timer_set(&s->timer, ms);
    s->is_suspended = true;
    switch_context(&s->own, &s->resumer, false);
}

void fiber_wake(struct fiber *f)
{
    CHECK(f->stack->is_suspended);
    loop_timer_set(&f->stack->timer, 0);
}
