/* Switches the terminal's line editing and echo off at the first wait, and again after the process was suspended. */
#include "cli/admin/keyboard.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <termios.h>
#include <unistd.h>

#include "needle/check.h"
#include "net/sys/clock.h"

static struct termios original;
static volatile sig_atomic_t is_taken;

void keyboard_release(void)
{
    if (is_taken)
        (void)tcsetattr(STDIN_FILENO, TCSANOW, &original);
    is_taken = false;
}

/* The signal has its default action again by now. */
static void on_signal(int signal_number)
{
    int saved_errno = errno;

    keyboard_release();
    (void)raise(signal_number);
    errno = saved_errno;
}

static void catch_signals(void)
{
    static const int signals[] = {SIGINT, SIGQUIT, SIGTERM, SIGHUP, SIGTSTP};
    const struct sigaction once = {.sa_handler = on_signal, .sa_flags = (int)(SA_RESETHAND | SA_RESTART)};
    struct sigaction previous;

    for (size_t i = 0; i < ARRAY_LEN(signals); i++)
        if (sigaction(signals[i], NULL, &previous) == 0 && previous.sa_handler == SIG_DFL)
            (void)sigaction(signals[i], &once, NULL);
}

/* A job in the background would be stopped if it touched the terminal. */
static bool take(void)
{
    pid_t foreground = tcgetpgrp(STDIN_FILENO);

    if (foreground != -1 && foreground != getpgrp())
        return false;
    if (is_taken || tcgetattr(STDIN_FILENO, &original) == -1)
        return is_taken;
    struct termios mode = original;

    mode.c_lflag &= ~(tcflag_t)(ICANON | ECHO);
    mode.c_cc[VMIN] = 0;
    mode.c_cc[VTIME] = 0;
    catch_signals();
    is_taken = true;
    return tcsetattr(STDIN_FILENO, TCSANOW, &mode) == 0;
}

int keyboard_wait(uint32_t timeout_ms)
{
    struct pollfd input = {.fd = STDIN_FILENO, .events = POLLIN};
    unsigned char key;

    if (take()) {
        if (poll(&input, 1, (int)timeout_ms) <= 0)
            return -1;
        if (read(STDIN_FILENO, &key, 1) == 1)
            return key;
    }
    clock_sleep_ms(timeout_ms); /* also after a hangup, which poll() would report again at once */
    return -1;
}
