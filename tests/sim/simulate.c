/* simulate LIBRARY PROGRAM [ARGUMENT ...]: runs a program and all that it starts in a simulation, and exits with its status.
 *
 *   SEED=N            fixes the schedule
 *   SIM_STALLS=N      a thread of another process than PROGRAM stalls at one in N opportunities
 *   SIM_TRACE=PATH    receives a line for each turn
 *   SIM_BLOCKED_MS=N  how long a thread may sleep in the kernel while it has the turn
 *   SIM_REPEAT        the command that is printed after a failure
 *   KEEP=1            keeps the temporary directory
 *
 * This process stays outside.  It passes on the turn of a process that has crashed, and ends a run that makes no progress. */
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <inttypes.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <sys/personality.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "tests/sim/world.h"

#define FIXED_DIRECTORY    "/tmp/dfs-sim"
#define DEFAULT_LATENCY_NS (200 * US)
#define WATCH_INTERVAL_NS  (20 * MS)
#define DEFAULT_BLOCKED_MS 30000 /* asleep in the kernel; a thread that waits for a core or a disk does not count */
#define CLAIMS_MAX         256

static uint64_t number_from(const char *variable, uint64_t otherwise)
{
    const char *text = getenv(variable);

    return text != NULL ? strtoull(text, NULL, 10) : otherwise;
}

/* ---- the surroundings ---- */

/* A turn passes several times faster between threads on one core.  Simulations that run side by side take the cores in turn. */
static void claim_core(void)
{
    cpu_set_t allowed, chosen;
    int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0), claim = 0;

    for (; claim < CLAIMS_MAX; claim++) {
        struct sockaddr_un name = {.sun_family = AF_UNIX};

        snprintf(name.sun_path + 1, sizeof name.sun_path - 1, "dfs-sim-core-%d", claim);
        if (bind(fd, (struct sockaddr *)&name, sizeof name) == 0)
            break;
    }
    if (sched_getaffinity(0, sizeof allowed, &allowed) == -1)
        return;
    claim %= CPU_COUNT(&allowed);
    CPU_ZERO(&chosen);
    for (int core = 0; core < CPU_SETSIZE; core++)
        if (CPU_ISSET(core, &allowed) && claim-- == 0)
            CPU_SET(core, &chosen);
    (void)sched_setaffinity(0, sizeof chosen, &chosen);
}

/* Paths affect hashes and sorted orders, so the directory has the same path in every run if mounts are permitted.  The mounts of
 * the script then end with the run, too. */
static const char *mount_at_fixed_path(const char *directory)
{
    struct stat st;

    if (unshare(CLONE_NEWNS) == -1 || mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) == -1)
        return directory;
    (void)mkdir(FIXED_DIRECTORY, 0755);
    /* Another user who had created the path could replace it during the run. */
    if (lstat(FIXED_DIRECTORY, &st) == -1 || !S_ISDIR(st.st_mode) || st.st_uid != geteuid())
        return directory;
    return mount(directory, FIXED_DIRECTORY, NULL, MS_BIND, NULL) == 0 ? FIXED_DIRECTORY : directory;
}

static int remove_entry(const char *path, const struct stat *, int, struct FTW *)
{
    (void)remove(path);
    return 0;
}

static void remove_directory(const char *directory)
{
    if (strcmp(world->directory, directory) != 0)
        (void)umount2(world->directory, MNT_DETACH);
    (void)nftw(directory, remove_entry, 16, FTW_DEPTH | FTW_PHYS | FTW_MOUNT);
}

/* Slashes give the path the same length with every pid.  It is in the environment, whose size moves Python's objects, and with them
 * the order of its sets. */
static void name_descriptor(char path[PATH_BYTES], int fd)
{
    int digits = snprintf(NULL, 0, "%d%d", getpid(), fd);

    snprintf(path, PATH_BYTES, "/proc%s%d/fd/%d", &"//////////////////////"[digits], getpid(), fd);
}

/* Other processes open both files through /proc, which also serves a library whose path contains a blank. */
static void create_world(const char *library, const char *directory)
{
    int fd = memfd_create("dfs-sim", MFD_CLOEXEC), library_fd = open(library, O_RDONLY | O_CLOEXEC);
    const char *trace = getenv("SIM_TRACE");

    if (fd == -1 || library_fd == -1 || ftruncate(fd, sizeof *world) == -1)
        world_fail("cannot prepare %s: %s", library, strerror(errno));
    world_map(fd);
    name_descriptor(world->path, fd);
    name_descriptor(world->library, library_fd);
    snprintf(world->directory, PATH_BYTES, "%s", directory);
    snprintf(world->trace, PATH_BYTES, "%s", trace != NULL ? trace : "");
    world->now_ns = WORLD_START_NS;
    world->random = number_from("SEED", 0);
    world->stall_odds = (uint32_t)number_from("SIM_STALLS", 0);
    world->real_start_s = time(NULL);
    world->supervisor = getpid();
    world->network.latency_ns = DEFAULT_LATENCY_NS;
}

static pid_t start_script(char **argv, const sigset_t *signals)
{
    struct process *script = process_new();
    char join[PATH_BYTES + 8];
    pid_t pid = fork();

    if (pid == -1)
        world_fail("cannot fork: %s", strerror(errno));
    if (pid == 0) {
        snprintf(join, sizeof join, "%s 0", world->path);
        setenv(JOIN_VARIABLE, join, 1);
        setenv("LD_PRELOAD", world->library, 1);
        setenv("TMPDIR", world->directory, 1);
        sigprocmask(SIG_UNBLOCK, signals, NULL);
        /* Some hashes are addresses. */
        (void)personality(ADDR_NO_RANDOMIZE);
        /* A thread that is woken then does not preempt its waker. */
        (void)sched_setscheduler(0, SCHED_BATCH, &(struct sched_param){0});
        execvp(argv[0], argv);
        world_fail("cannot run %s: %s", argv[0], strerror(errno));
    }
    script->pid = pid;
    pass_turn(NULL, "start");
    return pid;
}

/* ---- supervision ---- */

static void read_thread_file(pid_t pid, pid_t tid, const char *name, char *text, int size)
{
    char path[64];

    snprintf(path, sizeof path, "/proc/%d/task/%d/%s", pid, tid, name);
    FILE *f = fopen(path, "re");

    if (f == NULL || fgets(text, size, f) == NULL)
        snprintf(text, (size_t)size, "?");
    text[strcspn(text, "\n")] = '\0';
    if (f != NULL)
        fclose(f);
}

static void fail_as_blocked(pid_t pid, pid_t tid)
{
    char name[32], call[64];

    read_thread_file(pid, tid, "comm", name, sizeof name);
    read_thread_file(pid, tid, "syscall", call, sizeof call);
    world_fail("thread %d (%s) of process %d blocks outside the scheduler, in system call %s", tid, name, pid, call);
}

/* Looks at a thread that has had the turn since the last look. */
static void check_current(uint64_t turns, uint64_t *blocked_ns)
{
    struct thread *t = __atomic_load_n(&world->current, __ATOMIC_ACQUIRE);
    struct process *p = t->process;
    pid_t pid = p->pid, tid = t->tid != 0 ? t->tid : pid;

    if (pid > 0 && p != world->processes && process_has_ended(pid, 0)) {
        if (__atomic_load_n(&world->turns, __ATOMIC_ACQUIRE) == turns) {
            world->departure.kind = DEPARTURE_NONE;
            process_free(p);
            pass_turn(NULL, "crash");
        }
    } else if (world->paused == 0 && thread_kernel_state(pid, tid) == 'S') {
        *blocked_ns += WATCH_INTERVAL_NS;
        if (*blocked_ns >= number_from("SIM_BLOCKED_MS", DEFAULT_BLOCKED_MS) * MS)
            fail_as_blocked(pid, tid);
    }
}

/* Returns the exit status of the run. */
static int supervise(pid_t script, const sigset_t *signals)
{
    uint64_t turns = 0, blocked_ns = 0;
    int status;

    while (waitpid(script, &status, WNOHANG) != script) {
        int received = sigtimedwait(signals, NULL, &(struct timespec){.tv_nsec = WATCH_INTERVAL_NS});
        uint64_t turns_now = __atomic_load_n(&world->turns, __ATOMIC_ACQUIRE);

        if (received != -1)
            return 128 + received;
        if (world->failure[0] != '\0')
            return FAILURE_STATUS;
        if (turns_now != turns)
            blocked_ns = 0;
        else
            check_current(turns, &blocked_ns);
        turns = turns_now;
    }
    world->processes[0].pid = 0;
    if (world->failure[0] != '\0')
        return FAILURE_STATUS;
    return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
}

static void kill_all(void)
{
    for (const struct process *p = world->processes; p < world->processes + PROCESSES_MAX; p++) {
        pid_t pid = p->pid;

        if (pid > 0 && kill(pid, SIGKILL) == 0)
            process_has_ended(pid, -1);
    }
}

/* This runs at the exit, so that it also follows world_fail(). */
static void finish(int status, void *directory)
{
    const char *repeat = getenv("SIM_REPEAT");

    kill_all();
    if (world->failure[0] != '\0')
        fprintf(stderr, "FAIL simulation: %s\n", world->failure);
    fprintf(stderr, "# simulation: seed %" PRIu64 ", %.1f s, %" PRIu64 " turns, schedule %016" PRIx64 "\n", number_from("SEED", 0),
            (double)(world->now_ns - WORLD_START_NS) / SEC, world->turns, world->schedule_hash);
    if (getenv("KEEP") != NULL)
        fprintf(stderr, "# the files of %s are kept in %s\n", world->directory, (const char *)directory);
    else
        remove_directory(directory);
    if (status != 0 && repeat != NULL)
        fprintf(stderr, "repeat with: %s\n", repeat);
}

int main(int argc, char **argv)
{
    const char *temporary = getenv("TMPDIR");
    char template[PATH_BYTES], *directory;
    sigset_t signals;

    if (argc < 3)
        world_fail("usage: simulate LIBRARY PROGRAM [ARGUMENT ...]");
    snprintf(template, sizeof template, "%s/dfs-sim-XXXXXX", temporary != NULL ? temporary : "/tmp");
    /* Disks are recognized by their canonical paths. */
    if (mkdtemp(template) == NULL || (directory = realpath(template, NULL)) == NULL)
        world_fail("cannot create %s: %s", template, strerror(errno));
    sigemptyset(&signals);
    sigaddset(&signals, SIGINT);
    sigaddset(&signals, SIGTERM);
    sigaddset(&signals, SIGHUP);
    sigprocmask(SIG_BLOCK, &signals, NULL);
    claim_core();
    create_world(argv[1], mount_at_fixed_path(directory));
    on_exit(finish, directory);
    return supervise(start_script(argv + 2, &signals), &signals);
}
