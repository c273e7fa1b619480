// For each line of input, waits in every way, and prints: wall clock, monotonic clock, shortest wait.
// It exits if two ways of reading the wall clock disagree.
#define _GNU_SOURCE
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

#define SECOND 1000000000L

static long now(clockid_t clock) {
  struct timespec t;
  clock_gettime(clock, &t);
  return t.tv_sec * SECOND + t.tv_nsec;
}

static struct timespec soon(clockid_t clock) {
  long t = now(clock) + SECOND / 20;
  return (struct timespec){t / SECOND, t % SECOND};
}

static void condition(void) {
  pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
  pthread_cond_t cond = PTHREAD_COND_INITIALIZER;
  struct timespec t = soon(CLOCK_REALTIME);
  pthread_mutex_lock(&mutex);
  pthread_cond_timedwait(&cond, &mutex, &t);
}

static void semaphore(void) {
  sem_t s;
  struct timespec t = soon(CLOCK_REALTIME);
  sem_init(&s, 0, 0);
  sem_timedwait(&s, &t);
}

static void sleep_until(void) {
  struct timespec t = soon(CLOCK_REALTIME);
  clock_nanosleep(CLOCK_REALTIME, TIMER_ABSTIME, &t, NULL);
}

static void timer_file(clockid_t clock) {
  long count;
  int fd = timerfd_create(clock, 0);
  timerfd_settime(fd, TFD_TIMER_ABSTIME, &(struct itimerspec){.it_value = soon(clock)}, NULL);
  if (read(fd, &count, sizeof count) < 0) exit(1);
  close(fd);
}

static void wall_timer_file(void) { timer_file(CLOCK_REALTIME); }
static void monotonic_timer_file(void) { timer_file(CLOCK_MONOTONIC); }

static void posix_timer(void) {
  timer_t timer;
  sigset_t alarm;
  sigemptyset(&alarm);
  sigaddset(&alarm, SIGALRM);
  sigprocmask(SIG_BLOCK, &alarm, NULL);
  timer_create(CLOCK_REALTIME, NULL, &timer);
  timer_settime(timer, TIMER_ABSTIME, &(struct itimerspec){.it_value = soon(CLOCK_REALTIME)}, NULL);
  sigwaitinfo(&alarm, NULL);
  timer_delete(timer);
}

static void compare_readings(void) {
  long before = now(CLOCK_REALTIME) / SECOND;
  struct timespec raw;
  struct timeval day, raw_day;
  time_t stored;
  syscall(SYS_clock_gettime, CLOCK_REALTIME, &raw);
  syscall(SYS_gettimeofday, &raw_day, NULL);
  gettimeofday(&day, NULL);
  time(&stored);
  long readings[] = {
      raw.tv_sec, raw_day.tv_sec, day.tv_sec, stored, time(NULL), now(CLOCK_REALTIME_COARSE) / SECOND,
#ifdef SYS_time
      syscall(SYS_time, NULL),
#endif
  };
  long after = now(CLOCK_REALTIME) / SECOND;
  for (size_t i = 0; i < sizeof readings / sizeof *readings; i++) {
    if (readings[i] < before - 1 || readings[i] > after || day.tv_usec >= 1000000) {
      fprintf(stderr, "reading %zu is %ld, not %ld\n", i, readings[i], before);
      exit(1);
    }
  }
}

int main(void) {
  void (*waits[])(void) = {condition, semaphore, sleep_until, wall_timer_file, monotonic_timer_file, posix_timer};
  while (getchar() != EOF) {
    long wall = now(CLOCK_REALTIME), shortest = SECOND;
    compare_readings();
    for (size_t i = 0; i < sizeof waits / sizeof *waits; i++) {
      long began = now(CLOCK_MONOTONIC);
      waits[i]();
      long waited = now(CLOCK_MONOTONIC) - began;
      if (waited < shortest) shortest = waited;
    }
    printf("%ld %ld %ld\n", wall, now(CLOCK_MONOTONIC), shortest);
    fflush(stdout);
  }
}
