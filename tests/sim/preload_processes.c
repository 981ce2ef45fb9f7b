/* The start and the end of processes, and signals. */
#include <arpa/inet.h>
#include <fcntl.h>
#include <linux/futex.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "tests/sim/preload.h"

/* A program begins this much later, so its parent can fill its standard input first.  The C library would block in the kernel on
 * that. */
#define START_DELAY_NS (2 * MS)
#define VARIABLES_MAX  1024
#define PRELOAD_BYTES  4096
#define HOST_VARIABLE  "SIM_HOST"

static thread_local bool interrupted __attribute__((tls_model("initial-exec")));

/* ---- joining and leaving ---- */

struct host *host_with(const char *address)
{
    struct in_addr ip;

    if (inet_pton(AF_INET, address, &ip) != 1)
        world_fail("'%s' is not an IPv4 address", address);
    for (struct host *h = world->hosts; h < world->hosts + world->host_count; h++)
        if (h->ip == ntohl(ip.s_addr))
            return h;
    if (world->host_count == HOSTS_MAX)
        world_fail("more than %d hosts", HOSTS_MAX);
    world->hosts[world->host_count].ip = ntohl(ip.s_addr);
    return &world->hosts[world->host_count++];
}

/* The supervisor signals the pids of the world.  Those of another namespace would name unrelated processes. */
static void check_pid(pid_t seen, const struct process *p)
{
    if (seen != p->pid)
        world_fail("a pid namespace cannot be simulated");
}

static void become(struct thread *t)
{
    __atomic_store_n(&t->tid, gettid(), __ATOMIC_RELEASE);
    syscall(SYS_futex, &t->tid, FUTEX_WAKE, 1, NULL, NULL, 0);
    await_turn(t);
    check_pid(getpid(), t->process);
    t->handle = pthread_self();
    self = t;
}

__attribute__((constructor)) static void join_simulation(void)
{
    const char *value = getenv(JOIN_VARIABLE), *host = getenv(HOST_VARIABLE);
    char path[PATH_BYTES];

    if (value == NULL)
        return;
    size_t path_bytes = strcspn(value, " ");

    snprintf(path, sizeof path, "%.*s", (int)path_bytes, value);
    int fd = open(path, O_RDWR | O_CLOEXEC);

    if (fd == -1)
        world_fail("cannot open %s: %s", path, strerror(errno));
    world_map(fd);
    close(fd);
    become(&world->threads[strtoul(value + path_bytes, NULL, 10)]);
    unsetenv(JOIN_VARIABLE);
    /* The exec has ended the other threads and closed descriptors. */
    while (self->process->threads != self || self->next != NULL)
        thread_free(self->next != NULL ? self->next : self->process->threads);
    tcp_close_all(self->process);
    wake_kernel_waiters();
    self->process->host = host != NULL ? host_with(host) : NULL;
    sleep_for(START_DELAY_NS, "exec");
}

/* The script keeps the turn, because the run ends with it. */
__attribute__((destructor)) static void leave_simulation(void)
{
    if (self == NULL || is_script() || is_vfork_child())
        return;
    struct process *p = self->process;

    self = NULL;
    world->departure = (struct departure){.kind = PROCESS_EXITS, .pid = p->pid};
    process_free(p);
    pass_turn(NULL, "exit");
}

EXPORT void _exit(int status)
{
    leave_simulation();
    REAL(_exit)(status);
    __builtin_unreachable();
}

/* ---- starting programs ---- */

EXPORT pid_t fork(void)
{
    struct process *child = is_simulated() ? process_new() : NULL;
    struct thread *main_thread = child != NULL ? child->threads : NULL;
    pid_t pid = REAL(fork)();

    if (pid == 0) {
        self = NULL;
        descriptors_forget();
        if (main_thread != NULL)
            become(main_thread);
    } else if (child != NULL && pid == -1) {
        process_free(child);
    } else if (child != NULL) {
        child->pid = pid;
        child->host = self->process->host;
    }
    return pid;
}

bool is_vfork_child(void)
{
    return self != NULL && getpid() != self->process->pid;
}

/* The parent of a vfork() continues before the exec has closed the descriptors of the child. */
void await_started_child(void)
{
    struct thread *t = world->starting;

    world->starting = NULL;
    while (t != NULL && t->state != THREAD_FREE && __atomic_load_n(&t->tid, __ATOMIC_ACQUIRE) == 0 &&
           !process_has_ended(t->process->pid, 0))
        syscall(SYS_futex, &t->tid, FUTEX_WAIT, 0, &(struct timespec){.tv_nsec = 5 * MS}, NULL, 0);
}

struct environment {
    char *variables[VARIABLES_MAX];
    char preload[PRELOAD_BYTES], join[PATH_BYTES + 32];
};

/* Returns `given` with this library as the last in LD_PRELOAD, so that a program joins as thread `t`. */
static char **environment_for(const struct thread *t, char *const given[], struct environment *e)
{
    const char *others = "";
    size_t n = 0;

    for (; given != NULL && *given != NULL; given++) {
        if (n == VARIABLES_MAX - 3)
            world_fail("more than %d variables in an environment", VARIABLES_MAX - 3);
        if (strncmp(*given, "LD_PRELOAD=", strlen("LD_PRELOAD=")) == 0)
            others = *given + strlen("LD_PRELOAD=");
        else if (strncmp(*given, JOIN_VARIABLE "=", strlen(JOIN_VARIABLE "=")) != 0)
            e->variables[n++] = *given;
    }
    snprintf(e->preload, sizeof e->preload, "LD_PRELOAD=%s %s", others,
             strstr(others, world->library) == NULL ? world->library : "");
    snprintf(e->join, sizeof e->join, JOIN_VARIABLE "=%s %td", world->path, t - world->threads);
    e->variables[n++] = e->preload;
    e->variables[n++] = e->join;
    e->variables[n] = NULL;
    return e->variables;
}

static int exec_as_child(__typeof__(execve) *exec, const char *program, char *const argv[], char *const given[])
{
    struct environment e;

    if (world->paused > 0)
        return exec(program, argv, given);
    if (strchr(program, '/') != NULL && access(program, X_OK) == -1) /* the length of the PATH must not change the schedule */
        return -1;
    check_pid(getppid(), self->process);
    struct process *child = process_new();

    child->pid = getpid();
    world->starting = child->threads;
    exec(program, argv, environment_for(child->threads, given, &e));
    world->starting = NULL;
    process_free(child);
    return -1;
}

/* The caller keeps the turn, and takes it up again in the constructor. */
static int exec_with(__typeof__(execve) *exec, const char *program, char *const argv[], char *const given[])
{
    struct environment e;

    if (self == NULL)
        return exec(program, argv, given);
    if (is_vfork_child())
        return exec_as_child(exec, program, argv, given);
    char **variables = environment_for(self, given, &e);

    self->has_turn = 1;
    exec(program, argv, variables);
    self->has_turn = 0;
    return -1;
}

EXPORT int execve(const char *path, char *const argv[], char *const variables[])
{
    return exec_with(REAL(execve), path, argv, variables);
}

EXPORT int execv(const char *path, char *const argv[])
{
    return exec_with(REAL(execve), path, argv, environ);
}

EXPORT int execvp(const char *name, char *const argv[])
{
    return exec_with(REAL(execvpe), name, argv, environ);
}

static int spawn_with(__typeof__(posix_spawn) *spawn, pid_t *out, const char *program, const posix_spawn_file_actions_t *actions,
                      const posix_spawnattr_t *attributes, char *const argv[], char *const given[])
{
    struct environment e;
    pid_t pid;

    if (!is_simulated())
        return spawn(out, program, actions, attributes, argv, given);
    struct process *child = process_new();
    int rc = spawn(&pid, program, actions, attributes, argv, environment_for(child->threads, given, &e));

    if (rc != 0) {
        process_free(child);
        return rc;
    }
    child->pid = pid;
    world->starting = child->threads;
    await_started_child();
    if (out != NULL)
        *out = pid;
    return 0;
}

EXPORT int posix_spawn(pid_t *pid, const char *path, const posix_spawn_file_actions_t *actions, const posix_spawnattr_t *attributes,
                       char *const argv[], char *const variables[])
{
    return spawn_with(REAL(posix_spawn), pid, path, actions, attributes, argv, variables);
}

EXPORT int posix_spawnp(pid_t *pid, const char *name, const posix_spawn_file_actions_t *actions,
                        const posix_spawnattr_t *attributes, char *const argv[], char *const variables[])
{
    return spawn_with(REAL(posix_spawnp), pid, name, actions, attributes, argv, variables);
}

/* ---- waiting for children ---- */

/* A child that was killed from outside, or with its group, is still in the world.  Its pid may now be reused. */
static pid_t reaped(pid_t pid)
{
    struct process *p = self != NULL && pid > 0 ? process_find(pid) : NULL;

    if (p != NULL && process_has_ended(pid, 0))
        process_free(p);
    return pid;
}

EXPORT pid_t wait4(pid_t pid, int *status, int flags, struct rusage *usage)
{
    pid_t rc;

    if (!is_simulated() || (flags & WNOHANG) != 0)
        return reaped(REAL(wait4)(pid, status, flags, usage));
    while ((rc = REAL(wait4)(pid, status, flags | WNOHANG, usage)) == 0)
        wait_for_kernel(NEVER, __func__);
    return reaped(rc);
}

EXPORT pid_t wait3(int *status, int flags, struct rusage *usage)
{
    return wait4(-1, status, flags, usage);
}

EXPORT pid_t waitpid(pid_t pid, int *status, int flags)
{
    return wait4(pid, status, flags, NULL);
}

EXPORT int waitid(idtype_t type, id_t id, siginfo_t *info, int flags)
{
    while (is_simulated()) {
        const struct process *p = type == P_PID ? process_find((pid_t)id) : NULL;

        if (p != NULL && p->stopped && (flags & WSTOPPED) != 0) { /* the kernel may still be stopping its other threads */
            flags &= (flags & WNOWAIT) != 0 ? ~WNOHANG : ~0;
            break;
        }
        info->si_pid = 0;
        int rc = REAL(waitid)(type, id, info, flags | WNOHANG);

        if (rc == -1 || info->si_pid != 0 || (flags & WNOHANG) != 0)
            return rc;
        wait_for_kernel(NEVER, __func__);
    }
    return REAL(waitid)(type, id, info, flags);
}

/* ---- signals ---- */

bool take_interruption(void)
{
    bool was = interrupted;

    interrupted = false;
    return was;
}

void raise_signals(void)
{
    struct process *p = self->process;

    while (p->signals != 0) {
        int number = __builtin_ctzll(p->signals) + 1;
        struct sigaction action;

        p->signals &= p->signals - 1;
        interrupted |= sigaction(number, NULL, &action) == 0 && action.sa_handler != SIG_DFL && action.sa_handler != SIG_IGN;
        REAL(kill)(p->pid, number);
    }
    wake_watchers(p, SIGNALS_WATCH_BIT);
}

static void stop_process(struct process *p)
{
    process_set_stopped(p, true);
    if (p != self->process) {
        process_stop_in_kernel(p->pid);
        return;
    }
    world->departure = (struct departure){.kind = PROCESS_STOPS, .pid = p->pid};
    yield_turn("SIGSTOP");
}

/* A handler must not run beside the thread that has the turn, so the receiver raises the signal itself.  The sender waits for that.
 */
static void send_signal(struct process *p, int number)
{
    pid_t pid = p->pid;

    p->signals |= UINT64_C(1) << (number - 1);
    if (p->threads == self) {
        raise_signals();
        return;
    }
    thread_resume(p->threads);
    while (p->pid == pid && p->signals != 0 && !p->stopped && !p->threads->stopped)
        sleep_for(10 * US, "kill");
}

EXPORT int kill(pid_t pid, int number)
{
    struct process *p = self != NULL && pid > 0 && number > 0 && number <= 64 ? process_find(pid) : NULL;

    if (p == NULL)
        return REAL(kill)(pid, number);
    if (number == SIGKILL) {
        REAL(kill)(pid, SIGKILL);
        process_has_ended(pid, -1);
        process_free(p);
    } else if (number == SIGSTOP) {
        stop_process(p);
    } else if (number == SIGCONT) {
        REAL(kill)(pid, SIGCONT);
        process_set_stopped(p, false);
    } else {
        send_signal(p, number);
    }
    return 0;
}

EXPORT int raise(int number)
{
    return self != NULL && number == SIGSTOP ? kill(getpid(), SIGSTOP) : REAL(raise)(number);
}

EXPORT int sigtimedwait(const sigset_t *set, siginfo_t *info, const struct timespec *timeout)
{
    if (!is_simulated())
        return REAL(sigtimedwait)(set, info, timeout);
    uint64_t deadline_ns = timeout != NULL ? world->now_ns + ns_of(timeout) : NEVER;
    int rc;

    while ((rc = REAL(sigtimedwait)(set, info, &(struct timespec){0})) == -1 && errno == EAGAIN && world->now_ns < deadline_ns) {
        watch(SIGNALS_WATCH_BIT);
        wait_until(deadline_ns, __func__);
    }
    return rc;
}

EXPORT int sigwait(const sigset_t *set, int *number)
{
    do
        *number = sigtimedwait(set, NULL, NULL);
    while (*number == -1 && errno == EINTR);
    return *number == -1 ? errno : 0;
}
