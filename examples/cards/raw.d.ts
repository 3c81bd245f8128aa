/** In a deployed app, a file imported with `?raw` is bundled as text. */
declare module '*?raw' {
  const text: string
  export default text
}
