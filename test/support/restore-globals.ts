import { afterAll, vi } from 'vitest'

// Loaded before each test file. Most files share a process, so none may leave its spies or fake timers to the next.
afterAll(() => {
  // Recorded calls would keep whole simulated clusters in memory.
  vi.clearAllMocks()
  vi.restoreAllMocks()
  vi.unstubAllEnvs()
  vi.useRealTimers()
})
