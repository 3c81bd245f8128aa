/** A project that `holdfast new` copies from `examples/`. Its folder has the same path in the package and the checkout. */
export interface Template {
  readonly summary: string
  readonly folder: string
  /** The project's `npm start`. That of the example itself builds and uses the checkout. */
  readonly start: string
}

const DEV = 'holdfast dev app.ts'

export const TEMPLATES = {
  minimal: { summary: 'one entity, a page and a test', folder: 'examples/minimal', start: DEV },
  agent: {
    summary: 'an AI agent as a workflow function, with tools and approvals',
    folder: 'examples/agent',
    start: DEV,
  },
  game: { summary: 'a multiplayer game with matchmaking and a leaderboard', folder: 'examples/arena', start: DEV },
  shop: { summary: 'a Fastify server with tables and a checkout saga', folder: 'examples/shop', start: 'tsx main.ts' },
} satisfies Record<string, Template>

export type TemplateName = keyof typeof TEMPLATES

/** The tools of every project. The examples get them from the checkout. */
export const DEV_DEPENDENCIES = { '@types/node': '^20.19.43', tsx: '^4.20.0', typescript: '~6.0', vitest: '~4.1' }

export const TSCONFIG = {
  compilerOptions: {
    target: 'es2023',
    lib: ['es2023', 'es2024.string'],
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
export const GITIGNORE = 'node_modules/\n.holdfast/\n.env\n'

/** Whether a file or folder of an example belongs in a project. Pictures only illustrate its README in the repository. */
export function isTemplateEntry(name: string): boolean {
  return !/^\.|^node_modules$|^package-lock\.json$|\.(png|jpg)$/.test(name)
}

/** Removes what a README says about the repository: the marked parts, and the targets of links that lead outside. */
export function projectReadme(readme: string): string {
  return readme
    .replaceAll(/<!-- repository -->.*?<!-- \/repository -->\n*/gs, '')
    .replaceAll(/\[([^\]]+)\]\(\.\.\/[^)]*\)/g, '$1')
    .replace(/\n*$/, '\n')
}
