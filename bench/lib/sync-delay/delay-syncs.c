// Usage: delay-syncs FILE PROGRAM [ARGUMENT...]
//
// Runs a program, and delays each fsync and fdatasync of it and its children by the number of microseconds in FILE,
// which may change at any time. The program keeps this process's id. Needs Linux 5.19, and no privileges.
//
// A seccomp filter suspends the calling thread until a supervisor process lets it continue; see seccomp_unotify(2).
// LD_PRELOAD would miss programs that make system calls without libc, such as etcd.
#define _GNU_SOURCE
#include <err.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <pthread.h>
#include <signal.h>
#include <stddef.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

// Each has its own thread, so that their delays overlap as they do on a disk.
#define CONCURRENT_SYNCS_MAX 16

static int delay_file;
static int listener;

// Returns the descriptor on which the kernel reports suspended syncs.
static int install_filter(void) {
  struct sock_filter instructions[] = {
      BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fsync, 2, 0),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fdatasync, 1, 0),
      BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
      BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_USER_NOTIF),
  };
  struct sock_fprog filter = {.len = sizeof instructions / sizeof *instructions, .filter = instructions};
  // Signals must not restart a delay, and the filter must not turn on Spectre mitigations that slow the program down.
  int flags = SECCOMP_FILTER_FLAG_NEW_LISTENER | SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV | SECCOMP_FILTER_FLAG_SPEC_ALLOW;
  if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) < 0) err(1, "prctl");
  int descriptor = syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, flags, &filter);
  if (descriptor < 0) err(1, "cannot install a seccomp filter");
  return descriptor;
}

static int read_delay_us(void) {
  char text[16] = {0};
  if (pread(delay_file, text, sizeof text - 1, 0) < 0) err(1, "cannot read the delay");
  return atoi(text);
}

// ENOENT means that the calling thread has been interrupted or killed.
static void *serve_syncs(void *unused) {
  for (;;) {
    struct seccomp_notif request = {0};
    if (ioctl(listener, SECCOMP_IOCTL_NOTIF_RECV, &request) < 0) {
      if (errno == ENOENT || errno == EINTR) continue;
      err(1, "cannot receive a sync");
    }
    usleep(read_delay_us());
    struct seccomp_notif_resp response = {.id = request.id, .flags = SECCOMP_USER_NOTIF_FLAG_CONTINUE};
    if (ioctl(listener, SECCOMP_IOCTL_NOTIF_SEND, &response) < 0 && errno != ENOENT) err(1, "cannot continue a sync");
  }
  return unused;
}

// Runs until the program exits.
static void supervise(pid_t program) {
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  if (getppid() != program) exit(0);
  // By default, the kernel may extend each sleep by 50 microseconds.
  prctl(PR_SET_TIMERSLACK, 1);
  for (int count = 1; count < CONCURRENT_SYNCS_MAX; count++) {
    pthread_t thread;
    if (pthread_create(&thread, NULL, serve_syncs, NULL) != 0) errx(1, "cannot start a thread");
  }
  serve_syncs(NULL);
}

int main(int argc, char **argv) {
  if (argc < 3) errx(2, "usage: delay-syncs FILE PROGRAM [ARGUMENT...]");
  delay_file = open(argv[1], O_RDONLY | O_CLOEXEC);
  if (delay_file < 0) err(1, "%s", argv[1]);
  listener = install_filter();
  pid_t program = getpid();
  pid_t child = fork();
  if (child < 0) err(1, "fork");
  if (child == 0) supervise(program);
  execvp(argv[2], argv + 2);
  err(1, "%s", argv[2]);
}
