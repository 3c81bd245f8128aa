/** A project that `holdfast new` copies from `examples/`. Its folder has the same path in the package and the checkout. */
export interface Template {
  readonly summary: string
  readonly folder: string
  /** The page of the documentation that explains what the template shows. */
  readonly guide: string
  /** The file that exports the app's definitions. */
  readonly entry: string
  /** The port on which `npm start` serves the page. */
  readonly port: number
  /** The project's own scripts. Those of the example itself build and use the checkout. */
  readonly scripts: { readonly start: string; readonly [name: string]: string }
  /** What its tools generate, for .gitignore. */
  readonly generated: readonly string[]
  /** What a deploy needs although it is generated, for .holdfastignore. */
  readonly deployed?: readonly string[]
}

const DEFAULTS = { entry: 'app.ts', port: 7800, scripts: { start: 'holdfast dev app.ts' }, generated: [] }

const besideAuction = (command: string) => `holdfast dev backend/app.ts --app auction --run '${command} -H 127.0.0.1'`

export const TEMPLATES = {
  minimal: {
    ...DEFAULTS,
    summary: 'one entity, a page and a test',
    folder: 'examples/minimal',
    guide: 'docs/guides/entities.md',
  },
  agent: {
    ...DEFAULTS,
    summary: 'an AI agent as a workflow function, with tools and approvals, but no AI library',
    folder: 'examples/agent',
    guide: 'docs/guides/workflows.md',
  },
  chat: {
    ...DEFAULTS,
    summary: 'an assistant on the AI SDK, with React and useChat',
    folder: 'examples/chat',
    guide: 'docs/guides/ai-sdk.md',
    scripts: {
      start: "npm run -s build && holdfast dev app.ts --run 'npm run -s build -- --watch=forever'",
      build: 'esbuild web/main.tsx --bundle --minify --format=esm --outdir=public/build --log-level=warning',
    },
    generated: ['public/build/'],
    deployed: ['public/build/'],
  },
  arena: {
    ...DEFAULTS,
    summary: 'a multiplayer game with matchmaking and a leaderboard',
    folder: 'examples/arena',
    guide: 'docs/guides/realtime.md',
  },
  shop: {
    ...DEFAULTS,
    summary: 'a Fastify server with tables and a checkout saga',
    folder: 'examples/shop',
    guide: 'docs/guides/tables.md',
    scripts: { ...DEFAULTS.scripts, standalone: 'tsx main.ts' },
  },
  webhooks: {
    ...DEFAULTS,
    summary: 'a webhook service with ordered, signed deliveries and a log',
    folder: 'examples/webhooks',
    guide: 'docs/guides/workflow-recipes.md',
  },
  auction: {
    summary: 'an auction site in Next.js, with live bids and lists, and a payment',
    folder: 'examples/auction',
    guide: 'docs/guides/frameworks.md',
    entry: 'backend/app.ts',
    port: 3000,
    scripts: {
      start: besideAuction('next dev'),
      dev: 'npm start --',
      build: 'next build',
      preview: besideAuction('next build && next start'),
    },
    generated: ['.next/', 'next-env.d.ts'],
  },
} satisfies Record<string, Template>

export type TemplateName = keyof typeof TEMPLATES

/** The tools of every project. The examples get them from the checkout. */
export const DEV_DEPENDENCIES = { '@types/node': '^26.6.13', tsx: '^4.23.18', typescript: '~7.1', vitest: '~5.1.2' }

/** For a template that has no tsconfig.json. */
export const TSCONFIG = {
  compilerOptions: {
    target: 'es2025',
    lib: ['esnext'],
    module: 'nodenext',
    types: ['node'],
    strict: true,
    noUncheckedIndexedAccess: true,
    verbatimModuleSyntax: true,
    skipLibCheck: true,
    noEmit: true,
  },
}

/** This is not a file of the templates, because npm leaves .gitignore out of a package. */
export const GITIGNORE = ['node_modules/', '.holdfast/', '.env']

/** Whether a file or folder of an example belongs in a project. Pictures only illustrate its README in the repository. */
export function isTemplateEntry(name: string): boolean {
  return !/^\.|^node_modules$|^package-lock\.json$|\.(png|jpg)$/.test(name)
}

export const INSTALLED_SERVER = 'node_modules/holdfast-server'
const INSTALLED_DOCS = `${INSTALLED_SERVER}/docs`

/**
 * Turns an example's README into a project's. Links to the documentation lead to the installed copy. Other links to the
 * repository lose their targets, and the parts that are marked as being about it are removed.
 */
export function projectReadme(readme: string): string {
  return readme
    .replaceAll(/<!-- repository -->.*?<!-- \/repository -->\n*/gs, '')
    .replaceAll('](../../docs/', `](${INSTALLED_DOCS}/`)
    .replaceAll(/\[([^\]]+)\]\(\.\.\/[^)]*\)/g, '$1')
    .replace(
      /\n*$/,
      `\n\nAfter \`npm install\`, the tutorial and guides are in [${INSTALLED_DOCS}](${INSTALLED_DOCS}/README.md).\n`,
    )
}
