import { HoldfastError } from '../../common/base/errors.js'

/**
 * Next.js evaluates a route's modules again in short-lived workers, under both `next dev` and `next build`. A host
 * there would take shards and tasks, perhaps from production, and be killed with them.
 *
 * @throws HoldfastError `FAILED_PRECONDITION` in such a worker.
 */
export function refuseHostInFrameworkWorker(app: string): void {
  if (process.env.IS_NEXT_WORKER !== 'true') return
  const problem = `a temporary worker of Next.js has loaded this module, and would become another host of ${app}`
  const advice = "pass no definitions to createApp here, and host them with `holdfast dev app.ts --run 'next dev'`"
  throw new HoldfastError('FAILED_PRECONDITION', `${problem}; ${advice}`)
}
