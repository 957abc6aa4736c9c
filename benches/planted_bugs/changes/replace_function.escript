%% replace_function.escript BEAM DEFINITION: compiles a module again from its debug information, with this definition
%% in place of the function that has the same name and arity.

main([Beam, Definition]) ->
    {ok, Tokens, _} = erl_scan:string(Definition),
    {ok, {function, _, Name, Arity, _} = New} = erl_parse:parse_form(Tokens),
    {ok, {Module, [{abstract_code, {_, Forms}}]}} = beam_lib:chunks(Beam, [abstract_code]),
    IsOther = fun({function, _, OtherName, OtherArity, _}) -> {OtherName, OtherArity} =/= {Name, Arity};
                 (_) -> true
              end,
    {Before, [_Old | After]} = lists:splitwith(IsOther, Forms),
    {ok, Module, Code} = compile:forms(Before ++ [New | After], [report_errors]),
    ok = file:write_file(Beam, Code).
