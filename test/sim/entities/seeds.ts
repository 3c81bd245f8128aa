const upTo = (count: number): readonly number[] => Array.from({ length: count }, (_, at) => 1 + at)

/** The simulations with workloads of their own, with their fixed CI seeds. Each list takes a few minutes on two cores. */
export const suites = {
  transactions: { seeds: upTo(60), program: new URL('../transactions/worker.js', import.meta.url) },
  entities: { seeds: upTo(80), program: new URL('./worker.js', import.meta.url) },
  collections: { seeds: upTo(60), program: new URL('../collections/worker.js', import.meta.url) },
  workflows: { seeds: upTo(60), program: new URL('../workflows/worker.js', import.meta.url) },
  functions: { seeds: upTo(70), program: new URL('../functions/worker.js', import.meta.url) },
  delays: { seeds: upTo(60), program: new URL('../delays/worker.js', import.meta.url) },
  releases: { seeds: upTo(120), program: new URL('../releases/worker.js', import.meta.url) },
  limits: { seeds: upTo(80), program: new URL('../limits/worker.js', import.meta.url) },
  serverless: { seeds: upTo(60), program: new URL('../serverless/worker.js', import.meta.url) },
  realtime: { seeds: upTo(60), program: new URL('../realtime/worker.js', import.meta.url) },
  ttl: { seeds: upTo(30), program: new URL('../ttl/worker.js', import.meta.url) },
  buckets: { seeds: upTo(30), program: new URL('../buckets/worker.js', import.meta.url) },
  tables: { seeds: upTo(30), program: new URL('../tables/worker.js', import.meta.url) },
}

export type SuiteName = keyof typeof suites
