// In watch mode, fails every test file while the build is broken. The tests would otherwise run on what it has left.
import { inject } from 'vitest'

declare module 'vitest' {
  interface ProvidedContext {
    buildFailure?: string | undefined
  }
}

const failure = inject('buildFailure')
if (failure !== undefined) throw new Error(failure)
