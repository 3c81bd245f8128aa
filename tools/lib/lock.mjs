import { linkSync, mkdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'

// No install or build takes this long. An older lock is stale even if its process id exists, because ids are reused,
// especially in containers.
const LOCK_AGE_MS_MAX = 20 * 60_000

/**
 * Runs `action` while holding a lock file with the id of this process. Waits for a running process that has the lock,
 * and takes it over from one that has exited.
 */
export async function withLock(path, action) {
  mkdirSync(dirname(path), { recursive: true })
  await acquire(path)
  const release = () => rmSync(path, { force: true })
  process.once('exit', release)
  try {
    return await action()
  } finally {
    process.off('exit', release)
    release()
  }
}

async function acquire(path) {
  const tempPath = `${path}.${process.pid}`
  let announced = false
  writeFileSync(tempPath, String(process.pid))
  try {
    for (;;) {
      // The link appears atomically, with the process id in the file.
      if (tryLink(tempPath, path)) return
      const holder = readHolderPid(path)
      if (holder !== null && !isHeld({ path, holder })) {
        removeStale({ path, holder })
        continue
      }
      if (!announced) console.error(`waiting for process ${holder ?? '?'}, which is installing or building here`)
      announced = true
      await sleep(200)
    }
  } finally {
    rmSync(tempPath, { force: true })
  }
}

function tryLink(from, to) {
  try {
    linkSync(from, to)
    return true
  } catch (error) {
    if (error.code === 'EEXIST') return false
    throw error
  }
}

function readHolderPid(path) {
  try {
    return Number(readFileSync(path, 'utf8'))
  } catch (error) {
    if (error.code === 'ENOENT') return null
    throw error
  }
}

/**
 * Renames the lock first: if two processes notice the same stale lock, only one can move it away, and neither deletes a
 * new one.
 */
function removeStale({ path, holder }) {
  const stalePath = `${path}.stale.${process.pid}`
  try {
    renameSync(path, stalePath)
  } catch (error) {
    if (error.code === 'ENOENT') return
    throw error
  }
  if (readHolderPid(stalePath) !== holder) tryLink(stalePath, path)
  rmSync(stalePath, { force: true })
}

function isHeld({ path, holder }) {
  const stat = statSync(path, { throwIfNoEntry: false })
  return isAlive(holder) && (stat === undefined || Date.now() - stat.mtimeMs < LOCK_AGE_MS_MAX)
}

function isAlive(pid) {
  try {
    process.kill(pid, 0)
    return true
  } catch (error) {
    return error.code === 'EPERM'
  }
}
