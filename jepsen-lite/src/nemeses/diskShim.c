/*
 * Preloaded into nodes (LD_PRELOAD) to inject disk faults and to track which bytes are durable. See disk.ts.
 *
 * JEPSEN_FAULT names a file. While it exists, it contains "SYNC_ERRNO WRITE_ERRNO DELAY_MS\n", and one byte is
 * appended to it for each affected call.
 *
 * JEPSEN_JOURNAL names a directory with one journal for each file that was ever synced. A journal contains the
 * synced size, followed by an undo record (offset, length, old bytes) for each overwrite since that sync.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#define REAL(name) ((__typeof__(&name))dlsym(RTLD_NEXT, #name))

/* Applies the active fault. Returns nonzero and sets errno if the call must fail. */
static int inject(int is_sync) {
  const char *path = getenv("JEPSEN_FAULT");
  int fd = open(path, O_RDWR | O_APPEND), sync_error = 0, write_error = 0, delay_ms = 0;
  if (fd < 0) return 0;
  char text[64] = {0};
  if (read(fd, text, sizeof text - 1) > 0) sscanf(text, "%d %d %d", &sync_error, &write_error, &delay_ms);
  int error = is_sync ? sync_error : write_error;
  if (!is_sync) delay_ms = 0;
  if ((error || delay_ms) && write(fd, ".", 1) != 1) abort();
  close(fd);
  for (; delay_ms > 0 && access(path, F_OK) == 0; delay_ms -= 10) usleep(10000);
  return errno = error;
}

/*
 * Writes the journal's path to `path`. Returns the size of the file, or -1 if it is not a regular file. The journal is
 * named after the file's inode and creation time, so renames and inode reuse do not confuse it.
 */
static int64_t find_journal(int fd, char *path) {
  struct statx file;
  if (statx(fd, "", AT_EMPTY_PATH, STATX_ALL, &file) != 0 || !S_ISREG(file.stx_mode)) return -1;
  snprintf(path, PATH_MAX, "%s/%llu-%lld", getenv("JEPSEN_JOURNAL"), file.stx_ino,
           file.stx_btime.tv_sec * 1000000000LL + file.stx_btime.tv_nsec);
  return file.stx_size;
}

static int sync_file(int fd, int (*real)(int)) {
  char path[PATH_MAX];
  int64_t size = find_journal(fd, path);
  if (inject(1) || real(fd) != 0) return -1;
  if (size < 0) return 0;
  int journal = open(path, O_WRONLY | O_CREAT, 0600);
  if (ftruncate(journal, sizeof size) != 0 || write(journal, &size, sizeof size) != sizeof size) abort();
  return close(journal);
}

int fsync(int fd) { return sync_file(fd, REAL(fsync)); }
int fdatasync(int fd) { return sync_file(fd, REAL(fdatasync)); }

static void save_undo_record(int fd, size_t length, off64_t offset) {
  char path[PATH_MAX];
  if (find_journal(fd, path) <= offset) return;
  int journal = open(path, O_WRONLY | O_APPEND);
  if (journal < 0) return;
  int64_t *record = malloc(16 + length);
  record[0] = offset;
  record[1] = pread64(fd, record + 2, length, offset);
  if (record[1] > 0 && write(journal, record, 16 + record[1]) < 0) abort();
  free(record);
  close(journal);
}

static int already_synced(int fd) { return 0; }

/* With O_DSYNC, a write includes a sync, which can fail, stall or be interrupted like any other. */
ssize_t pwrite64(int fd, const void *bytes, size_t length, off64_t offset) {
  if (inject(0)) return -1;
  save_undo_record(fd, length, offset);
  ssize_t written = REAL(pwrite64)(fd, bytes, length, offset);
  if (written < 0 || !(fcntl(fd, F_GETFL) & O_DSYNC)) return written;
  return sync_file(fd, already_synced) == 0 ? written : -1;
}
