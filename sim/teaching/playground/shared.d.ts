// What the scripts in the directory page use without defining it. ".ci/run" checks their types with this file.

// Write puts modules of the web console (frontend/services/console/page) before the scripts. These are their exports.
interface Template { strings: TemplateStringsArray; values: unknown[] }
declare function html(strings: TemplateStringsArray, ...values: unknown[]): Template;
declare function each<T>(items: T[], key: (item: T) => unknown, row: (item: T) => Template): object;
declare function render(container: Element, content: Template | string): void;
declare function explained(text: string): Template[];
declare function cluster(hosts: object[], width: number, summary: string, options?: object): Template;
declare function drawScene(title: string, hosts: object[], scene: object, width: number, row?: number): Template;
declare function scale(): number;
declare function projector(changed: () => void): Template;

// JavaScript Promise Integration, which TypeScript does not describe yet.
declare namespace WebAssembly {
  const Suspending: new (imported: Function) => Function;
  function promising(exported: ExportValue): () => Promise<void>;
}
