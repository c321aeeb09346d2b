// mdBook's highlighter knows neither Elixir nor Erlang. These rules cover what the manual's examples use.
'use strict';

{
    const string = { className: 'string', begin: /"/, end: /"/, contains: [hljs.BACKSLASH_ESCAPE] };
    const number = { className: 'number', begin: /\b\d[\d_]*(\.\d+)?/ };

    hljs.registerLanguage('elixir', () => ({
        keywords: {
            $pattern: /[a-z_]\w*[?!]?/,
            keyword: 'after alias and case catch cond def defmodule defp defstruct do else end fn for if import in not ' +
                'or raise receive require rescue try unless use when with',
            literal: 'true false nil',
        },
        contains: [
            { className: 'meta', begin: /^iex(\(\S+\))?\d*>/ },
            { className: 'string', begin: /~[a-zA-Z]"/, end: /"/ },
            { begin: /::/ },
            { className: 'symbol', begin: /:"[^"]*"|:[a-zA-Z_]\w*[?!]?|\b[a-z_]\w*[?!]?:(?=\s)/ },
            { className: 'meta', begin: /@[a-z_]\w*/ },
            { className: 'title', begin: /\b[A-Z]\w*/ },
            string,
            number,
            hljs.HASH_COMMENT_MODE,
        ],
    }));

    hljs.registerLanguage('erlang', () => ({
        keywords: {
            keyword: 'after andalso begin case catch end fun if maybe not of orelse receive try when',
            literal: 'true false',
        },
        contains: [
            { className: 'meta', begin: /^-[a-z_]+|\?\w+/ },
            { className: 'string', begin: /\$\\?./ },
            { className: 'symbol', begin: /'/, end: /'/ },
            { className: 'title', begin: /\b[a-z]\w*(:[a-z]\w*)?(?=\()/ },
            { className: 'variable', begin: /\b[A-Z_]\w*/ },
            string,
            number,
            hljs.COMMENT('%', '$'),
        ],
    }));

    // mdBook has highlighted the page before it loads this file.
    for (const block of document.querySelectorAll('code.language-elixir, code.language-erlang')) {
        hljs.highlightBlock(block);
    }
}
