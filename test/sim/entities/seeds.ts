const upTo = (count: number): readonly number[] => Array.from({ length: count }, (_, at) => 1 + at)

/** The simulations that include hosts, with their fixed CI seeds. Each list takes less than a minute on two cores. */
export const suites = {
  entities: { seeds: upTo(80), program: new URL('./worker.js', import.meta.url) },
  workflows: { seeds: upTo(60), program: new URL('../workflows/worker.js', import.meta.url) },
  serverless: { seeds: upTo(60), program: new URL('../serverless/worker.js', import.meta.url) },
}

export type SuiteName = keyof typeof suites
