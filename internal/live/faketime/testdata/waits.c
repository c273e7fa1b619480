// Waits for an hour in many ways at once, and prints the name of each that took another time, or had another result
// than a timeout has. It expects to be paused once meanwhile.
#define _GNU_SOURCE
#include <errno.h>
#include <linux/futex.h>
#include <poll.h>
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <stdio.h>
#include <sys/epoll.h>
#include <sys/select.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/timerfd.h>
#include <sys/wait.h>
#include <unistd.h>

#define HOUR 3600
#define PAUSE 600
#define AN_HOUR (&(struct timespec){HOUR, 0})

static struct timespec *in_an_hour(clockid_t clock) {
  static __thread struct timespec t;
  clock_gettime(clock, &t);
  t.tv_sec += HOUR;
  return &t;
}

static int silent_pipe(void) {
  int ends[2];
  return pipe(ends) ? -1 : ends[0];
}

static int by_nanosleep(void) { return syscall(SYS_nanosleep, AN_HOUR, NULL) == 0; }
static int by_sleep(void) { return sleep(HOUR) == 0; }
static int until_monotonic(void) { return clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, in_an_hour(CLOCK_MONOTONIC), NULL) == 0; }
static int until_wall(void) { return clock_nanosleep(CLOCK_REALTIME, TIMER_ABSTIME, in_an_hour(CLOCK_REALTIME), NULL) == 0; }
static int by_poll(void) { return poll(&(struct pollfd){silent_pipe(), POLLIN}, 1, HOUR * 1000) == 0; }
static int by_ppoll(void) { return ppoll(NULL, 0, AN_HOUR, NULL) == 0; }
static int by_futex(void) { return syscall(SYS_futex, &(int){0}, FUTEX_WAIT, 0, AN_HOUR) < 0 && errno == ETIMEDOUT; }

static int by_select(void) {
  int fd = silent_pipe();
  fd_set set;
  struct timeval left = {HOUR, 0};
  FD_ZERO(&set);
  FD_SET(fd, &set);
  return select(fd + 1, &set, NULL, NULL, &left) == 0 && !FD_ISSET(fd, &set) && left.tv_sec == 0;
}

// Like any signal, a pause ends this call with EINTR.
static int by_epoll(void) {
  long end = in_an_hour(CLOCK_MONOTONIC)->tv_sec;
  int n, fd = epoll_create1(0);
  do n = epoll_wait(fd, &(struct epoll_event){0}, 1, (end + HOUR - in_an_hour(CLOCK_MONOTONIC)->tv_sec) * 1000);
  while (n < 0 && errno == EINTR);
  return n == 0;
}

static int by_condition(void) {
  pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
  pthread_cond_t cond = PTHREAD_COND_INITIALIZER;
  pthread_mutex_lock(&mutex);
  return pthread_cond_timedwait(&cond, &mutex, in_an_hour(CLOCK_REALTIME)) == ETIMEDOUT;
}

static int by_timerfd(void) {
  long count;
  int fd = timerfd_create(CLOCK_MONOTONIC, 0);
  timerfd_settime(fd, 0, &(struct itimerspec){{HOUR / 2, 0}, {HOUR / 2, 0}}, NULL);
  return read(fd, &count, sizeof count) > 0 && read(fd, &count, sizeof count) > 0;
}

static int until_timerfd(void) {
  long count;
  int fd = timerfd_create(CLOCK_REALTIME, 0);
  timerfd_settime(fd, TFD_TIMER_ABSTIME, &(struct itimerspec){.it_value = *in_an_hour(CLOCK_REALTIME)}, NULL);
  return read(fd, &count, sizeof count) > 0;
}

static int timerfd_for(long seconds) {
  int fd = timerfd_create(CLOCK_MONOTONIC, 0);
  timerfd_settime(fd, 0, &(struct itimerspec){.it_value = {seconds, 0}}, NULL);
  return fd;
}

static int expires(int fd) { return poll(&(struct pollfd){fd, POLLIN}, 1, 2 * HOUR * 1000) == 1; }

static int by_copied_timerfd(void) {
  int fd = timerfd_for(HOUR), copy = dup(fd);
  close(fd);
  return expires(copy);
}

static int by_timerfd_set_through_copy(void) {
  int fd = timerfd_for(HOUR / 4);
  timerfd_settime(dup(fd), 0, &(struct itimerspec){.it_value = {HOUR, 0}}, NULL);
  return expires(fd);
}

// The expiry of the first timer must not reach the one that has taken its number.
static int by_replaced_timerfd(void) { return expires(dup2(timerfd_for(HOUR), timerfd_for(HOUR / 4))); }

static int by_inherited_timerfd(void) {
  int status, fd = timerfd_for(HOUR);
  pid_t child = fork();
  if (child == 0) _exit(!expires(fd));
  close(fd);
  return waitpid(child, &status, 0) == child && status == 0;
}

static sigset_t alarms;

static int by_alarm(void) {
  int number;
  alarm(2 * HOUR);
  struct itimerval old;
  setitimer(ITIMER_REAL, &(struct itimerval){.it_value = {HOUR, 0}}, &old);
  return sigwait(&alarms, &number) == 0 && old.it_value.tv_sec > HOUR;
}

#define WAY(f) {#f, f}
static struct way {
  const char *name;
  int (*wait)(void);
} ways[] = {
    WAY(by_nanosleep), WAY(by_sleep), WAY(until_monotonic), WAY(until_wall), WAY(by_poll), WAY(by_ppoll), WAY(by_futex),
    WAY(by_select), WAY(by_epoll), WAY(by_condition), WAY(by_timerfd), WAY(until_timerfd), WAY(by_alarm),
    WAY(by_copied_timerfd), WAY(by_timerfd_set_through_copy), WAY(by_replaced_timerfd), WAY(by_inherited_timerfd),
};
#define WAYS (sizeof ways / sizeof *ways)

static void *try(void *arg) {
  struct way *way = arg;
  long began = in_an_hour(CLOCK_MONOTONIC)->tv_sec;
  int ok = way->wait();
  long took = in_an_hour(CLOCK_MONOTONIC)->tv_sec - began;
  // The test takes far less than a minute of real time. Linux does not count its pause towards these two timeouts.
  long want = way->wait == by_ppoll || way->wait == by_select ? HOUR + PAUSE : HOUR;
  if (!ok || took < want - 1 || took > want + 60) printf("%s: ok %d after %ld s\n", way->name, ok, took);
  return NULL;
}

int main(void) {
  pthread_t threads[WAYS];
  sigemptyset(&alarms);
  sigaddset(&alarms, SIGALRM);
  sigprocmask(SIG_BLOCK, &alarms, NULL);
  for (size_t i = 0; i < WAYS; i++) pthread_create(&threads[i], NULL, try, &ways[i]);
  for (size_t i = 0; i < WAYS; i++) pthread_join(threads[i], NULL);
}
