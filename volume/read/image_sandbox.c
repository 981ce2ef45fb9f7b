/* Resource limits and a seccomp filter for the process that decodes an image. */
#include "volume/read/image_sandbox.h"

#include <errno.h>
#include <linux/audit.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <stddef.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/syscall.h>

#include "needle/check.h"
#include "net/sys/process.h"
#include "volume/read/image_worker.h"

/* The architectures that get a filter.  The system calls that it allows have the same names on all of them. */
#if defined(__x86_64__) && defined(__LP64__)
#define NATIVE_ARCH AUDIT_ARCH_X86_64
#elif defined(__aarch64__) && defined(__AARCH64EL__)
#define NATIVE_ARCH AUDIT_ARCH_AARCH64
#elif defined(__powerpc64__) && defined(__LITTLE_ENDIAN__)
#define NATIVE_ARCH AUDIT_ARCH_PPC64LE
#elif defined(__riscv) && defined(__LP64__)
#define NATIVE_ARCH AUDIT_ARCH_RISCV64
#elif defined(__s390x__)
#define NATIVE_ARCH AUDIT_ARCH_S390X
#endif

/* Sanitizers reserve terabytes of address space, and make system calls that the filter forbids. */
#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
#define IS_SANITIZED true
#else
#define IS_SANITIZED false
#endif

void image_sandbox_raise_oom_score(void)
{
    FILE *f = fopen("/proc/self/oom_score_adj", "we");

    if (f == NULL)
        return;
    fputs("1000", f);
    fclose(f);
}

/* Sets a resource limit.  The result is ignored, because the call fails only if the hard limit is lower already. */
static void limit(int resource, rlim_t value)
{
    struct rlimit r = {value, value};

    setrlimit(resource, &r);
}

#define ALLOW(name) BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_##name, 0, 1), BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW)

/* Installs the seccomp filter, under which every system call that is not listed fails with EPERM.  Returns whether that worked. */
static bool filter_system_calls(void)
{
#ifdef NATIVE_ARCH
    static struct sock_filter program[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, arch)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, NATIVE_ARCH, 1, 0),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_KILL_PROCESS),
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        ALLOW(read), ALLOW(write), ALLOW(fstat), ALLOW(mmap), ALLOW(munmap), ALLOW(mremap), ALLOW(mprotect), ALLOW(madvise),
        ALLOW(brk), ALLOW(futex), ALLOW(exit), ALLOW(exit_group), ALLOW(rt_sigreturn), ALLOW(rt_sigprocmask), ALLOW(getrandom),
        ALLOW(clock_gettime), ALLOW(getpid), ALLOW(gettid), ALLOW(sched_yield),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | EPERM),
    };
    struct sock_fprog p = {ARRAY_LEN(program), program};

    return prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0 && prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &p) == 0;
#else
    return false;
#endif
}

bool image_sandbox_enter(uint64_t heap_bytes, uint64_t file_bytes)
{
    limit(RLIMIT_CORE, 0);
    limit(RLIMIT_CPU, IMAGE_SECONDS_MAX);
    limit(RLIMIT_FSIZE, file_bytes);
    if (IS_SANITIZED)
        return false;
    limit(RLIMIT_AS, process_memory().virtual_bytes + heap_bytes);
    return filter_system_calls();
}
