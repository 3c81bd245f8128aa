// The profile benchmark preloads this module into each node. The first SIGUSR2 starts a CPU profile of the main thread,
// and the second writes it to the directory named by BENCH_PROFILES.
import { writeFileSync } from 'node:fs'
import { type Profiler, Session } from 'node:inspector'
import { join } from 'node:path'
import { isMainThread } from 'node:worker_threads'

export const INTERVAL_US = 200

export class ProfileSession {
  readonly #session = new Session()

  start(): void {
    this.#session.connect()
    this.#session.post('Profiler.enable')
    this.#session.post('Profiler.setSamplingInterval', { interval: INTERVAL_US })
    this.#session.post('Profiler.start')
  }

  stop(done: (profile: Profiler.Profile) => void): void {
    this.#session.post('Profiler.stop', (error, { profile }) => {
      this.#session.disconnect()
      if (error !== null) throw error
      done(profile)
    })
  }
}

const { BENCH_PROFILES: directory } = process.env
if (isMainThread && directory !== undefined) {
  let running: ProfileSession | null = null
  process.on('SIGUSR2', () => {
    const session = running
    if (session === null) {
      running = new ProfileSession()
      running.start()
      return
    }
    running = null
    session.stop((profile) => writeFileSync(join(directory, `${process.pid}.json`), JSON.stringify(profile)))
  })
}
